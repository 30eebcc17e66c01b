"""Read an inventory with `ansible-inventory --list`, if Ansible is installed."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from fleetrecover import limits
from fleetrecover.errors import InputError
from fleetrecover.inventory.ansible.groups import Groups
from fleetrecover.inventory.ansible.yaml import add_json_inventory
from fleetrecover.language import _

TOOL = "ansible-inventory"
MOST_BYTES = 64 << 20
FAILED = "the implicit localhost does not match"


def find_ansible_inventory() -> str | None:
    """The path of the program; None where there is none."""
    return shutil.which(TOOL)


def query_ansible_inventory(program: str, inventory: Path) -> Groups:
    """Return the groups and host variables as Ansible sees them. Raises InputError with Ansible's message."""
    done = _run_ansible_inventory(program, inventory)
    stderr = done.stderr.decode("utf-8", "replace").strip()
    if done.returncode != 0:
        named = _("Ansible recognises YAML by the file name. Rename the file to {stem}.yml", stem=inventory.stem)
        hint = named if _is_yaml_without_extension(inventory) else None
        raise InputError(
            _(
                "{inventory}: {tool} rejected the file: {output}",
                inventory=inventory,
                tool=TOOL,
                output=_extract_ansible_error(stderr),
            ),
            hint=hint,
        )
    if len(done.stdout) > MOST_BYTES:
        raise InputError(
            _(
                "{inventory}: {tool} printed more than {most_bytes} MB",
                inventory=inventory,
                tool=TOOL,
                most_bytes=MOST_BYTES >> 20,
            )
        )
    groups = Groups()
    try:
        add_json_inventory(json.loads(done.stdout), groups)
    except (ValueError, AttributeError) as error:
        raise InputError(
            _(
                "{inventory}: the output of {tool} is not an inventory: {error}",
                inventory=inventory,
                tool=TOOL,
                error=error,
            )
        ) from error
    return groups


def _run_ansible_inventory(program: str, inventory: Path) -> subprocess.CompletedProcess[bytes]:
    environment = os.environ | {
        "ANSIBLE_NOCOLOR": "1",
        "ANSIBLE_FORCE_COLOR": "0",
        "ANSIBLE_INVENTORY_UNPARSED_FAILED": "1",
        "ANSIBLE_INVENTORY_ANY_UNPARSED_IS_FAILED": "1",
        "ANSIBLE_DEPRECATION_WARNINGS": "0",
        "ANSIBLE_LOCALHOST_WARNING": "0",
    }
    try:
        done = subprocess.run(
            [program, "-i", str(inventory.absolute()), "--list"],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=limits.ANSIBLE,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise InputError(
            _(
                "{inventory}: {tool} timed out after {ansible:.0f} s",
                inventory=inventory,
                tool=TOOL,
                ansible=limits.ANSIBLE,
            )
        ) from error
    except OSError as error:
        raise InputError(
            _(
                "{inventory}: {program} cannot be run: {reason}",
                inventory=inventory,
                program=program,
                reason=error.strerror,
            )
        ) from error
    return done


def _is_yaml_without_extension(inventory: Path) -> bool:
    """Whether a file without a YAML extension begins like YAML."""
    if not inventory.is_file() or inventory.suffix in (".yml", ".yaml", ".json"):
        return False
    with inventory.open(errors="replace") as opened:
        lines = (line.strip() for line in opened.read(MOST_BYTES).splitlines())
    first = next((line for line in lines if line and not line.startswith("#")), "")
    return first == "---" or first.endswith(":")


def _extract_ansible_error(stderr: str) -> str:
    """Extract the error from Ansible's output, which begins with multi-line warnings."""
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    errors = [line for line in lines if line.startswith(("[ERROR]", "ERROR!", "[WARNING]"))] or lines
    return " ".join(errors[-3:])[:600] or _("no error output")
