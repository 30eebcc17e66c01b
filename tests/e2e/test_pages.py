"""Runs the commands of the documentation on the lab."""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from rich.text import Text

from fleetrecover.lab.breaks import BREAKAGES
from fleetrecover.lab.system import wait_until
from tests.e2e.builders import init
from tests.e2e.conftest import Fleet
from tests.e2e.tool import ROOT, Ran
from tests.pictures import LANGUAGES, screen
from tests.pictures.outage import record, record_machines_off
from tests.site.builders import WRITTEN, commands, playbook

pytestmark = pytest.mark.lab


def practice_commands(page: str) -> str:
    """Return the page's block that goes from `lab up` to `lab down`, without its comments."""
    text = (ROOT / "docs" / page).read_text(encoding="utf-8")
    [block] = [each for each in re.findall(r"```sh\n(.*?)```", text, re.DOTALL) if "lab down" in each]
    return re.sub(r" +#.*", "", block)


@pytest.mark.slow
def test_the_documented_practice_commands_succeed(tmp_path: Path) -> None:
    """The path that `lab up` prints is put where the page has dots; the cluster's name is typed where it is asked for."""
    block = practice_commands("lab.md")
    assert practice_commands("lab.zh.md") == block
    script = block.replace("fleetrecover lab up", "up=$(fleetrecover lab up)").replace("=…", '="$up"')
    script = re.sub(r"(?m)^fleetrecover recover", "fleetrecover recover --yes lab", script)
    script = re.sub(
        r"(?m)^fleetrecover diagnose", "! fleetrecover diagnose", script
    )  # quorum is lost: its exit code says so
    places = {"FLEETRECOVER_LAB_DIR": str(tmp_path / "labs"), "FLEETRECOVER_STATE": str(tmp_path / "state")}
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    try:
        done = subprocess.run(
            ["bash", "-ec", f"{script}\n"],
            env={**os.environ, **places, "PATH": path},
            capture_output=True,
            text=True,
            cwd=tmp_path,
            check=False,
        )
        assert done.returncode == 0, done.stderr
    finally:
        subprocess.run(
            [*f"{sys.executable} -m fleetrecover lab down".split()], env={**os.environ, **places}, check=False
        )


DELETIONS = (
    "recover --from root@10.0.0.11",
    "history",
    "history --since '30m ago' --namespace shop",
    "undelete --namespace shop --yes prod",
    "snapshot restore nightly --at 14:02 --replace-living",
)


@pytest.mark.slow
def test_the_commands_that_bring_deletions_back_run_as_printed_without_an_inventory(
    fleet: Fleet, tmp_path: Path
) -> None:
    """Only the address and the time are replaced, and `--yes` answers the prompts."""
    lab, tool = fleet(1, "3.5.16", kubernetes_version="1.34.3")
    client, lease = lab.client(), "/registry/leases/kube-system/kube-controller-manager"
    wait_until(lambda: bool(client.keys(lease)), "a Lease, which dates the revisions", 240)
    assert tool.run("snapshot", "save", "nightly").code == 0
    saved_at = client.revision()
    wait_until(lambda: client.revision() > saved_at + 5, "later renewals", 240)
    moment = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    BREAKAGES["delete"](lab, "etcd1")

    config = tmp_path / "ssh_config"
    config.write_text(f"IdentityFile {lab.directory}/id_ed25519\nUserKnownHostsFile {lab.directory}/known_hosts\n")
    settings = {
        "FLEETRECOVER_SSH_CONFIG": str(config),
        "FLEETRECOVER_STATE": str(tmp_path / "state"),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    assert set(DELETIONS) <= said()
    for line in DELETIONS:
        typed = "fleetrecover " + line.removesuffix(" --yes prod").replace("10.0.0.11", lab.hosts[0].address).replace(
            "14:02", moment
        )
        if line.startswith(("undelete", "snapshot restore")):
            typed += f" --yes {tomllib.loads((tmp_path / 'hosts.toml').read_text())['cluster']}"
        done = subprocess.run(
            ["sh", "-c", typed], env=os.environ | settings, cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, f"{typed}\n{done.stderr}{done.stdout}"
        if "undelete" in line:
            assert client.keys("/registry/namespaces/shop")


@pytest.mark.slow
def test_the_playbook_tells_a_recovery_from_a_refusal_and_from_nothing_to_do(fleet: Fleet, tmp_path: Path) -> None:
    """Only the playbook's variables are set, and `--dead` is added as the page says."""
    lab, tool = fleet(3)
    lab.client().fill("/k/", 20, 20)
    environment = tool.environment | {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "ANSIBLE_HOME": str(tmp_path / "ansible"),
        "ANSIBLE_NOCOLOR": "1",
        "LC_ALL": "C.UTF-8",
    }

    def play(options: str = "") -> tuple[int, int, str]:
        """Return the numbers of changed and of failed tasks, and Ansible's output."""
        path = tmp_path / "recover.yml"
        path.write_text(playbook("automation.md").replace("--json", f"--json {options}"))
        variables = json.dumps({"cluster": lab.name, "etcd_inventory": str(lab.inventory)})
        argv = [sys.executable, "-m", "ansible", "playbook", "-e", variables, str(path)]
        done = subprocess.run(
            argv, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        recap = re.search(r"changed=(\d+) +unreachable=0 +failed=(\d+)", done.stdout)
        assert recap, done.stdout + done.stderr
        return int(recap[1]), int(recap[2]), done.stdout

    def shown(output: str) -> dict[str, Any]:
        """Return what the playbook's last task has printed."""
        printed = output.partition("TASK [Show the cause")[2].partition("=> ")[2]
        assert printed, output
        return dict(json.JSONDecoder().raw_decode(printed)[0]["msg"])

    changed, failed, output = play()
    assert (changed, failed) == (0, 0), output

    for name in ("etcd2", "etcd3"):
        lab.wipe(name)
    changed, failed, output = play()
    assert (changed, failed, lab.client().count("/k/")) == (1, 0, 20), output

    lab.wipe("etcd2")
    lab.power_off("etcd3")
    changed, failed, output = play()
    assert (changed, failed) == (0, 1), output
    assert '"rc": 12' in output, output
    assert "etcd3" in shown(output)["error"]
    assert any("--dead" in (step["argv"] or ()) for step in shown(output)["next_steps"]), output

    # Both of these exit with 10.
    changed, failed, output = play("--dead etcd3")
    assert (changed, failed, lab.client().count("/k/")) == (1, 0, 20), output
    assert shown(output)["next_steps"], output
    changed, failed, output = play("--dead etcd3")
    assert (changed, failed) == (0, 1), output
    assert '"rc": 10' in output, output


def wording(text: str) -> str:
    """A screen without what differs between runs: ids, numbers, line breaks, and the notes on slow steps."""
    lasting = re.sub(r"(?m)^   · .*(\n {7}.*)*", "", text)
    return re.sub(
        r"sha256:[0-9a-f]+|etcd-[0-9a-f]{6}|[0-9a-f]{15,16}|(?<![0-9a-z])[0-9a-f]{4}(?![0-9a-z])|[\d,.\s]", "", lasting
    )


def assert_current(screens: dict[str, str], ending: str, cluster: str) -> None:
    for name, text in screens.items():
        now = Text.from_ansi(text).plain.replace(cluster, "prod")
        assert wording(now) == wording(screen(name + ending).plain), f"{now}\nrun python -m tests.pictures --lab"


@pytest.mark.slow
@pytest.mark.parametrize("ending", LANGUAGES)
def test_the_recorded_screens_are_current(fleet: Fleet, ending: str) -> None:
    lab, tool = fleet(3)
    assert_current(record(lab, tool, LANGUAGES[ending]), ending, lab.name)


@pytest.mark.slow
@pytest.mark.parametrize("ending", LANGUAGES)
def test_the_recorded_screens_of_two_machines_off_are_current(fleet: Fleet, ending: str, tmp_path: Path) -> None:
    lab, _ = fleet(3)
    assert_current(record_machines_off(lab, tmp_path, LANGUAGES[ending]), ending, lab.name)


ELSEWHERE = {
    *("lab up", "lab break etcd2 wipe", "lab break etcd3 wipe", "lab down"),  # above
    "drill --interactive",  # test_drill.py
    "lab up --kubernetes-version 1.34.3 --etcd 3.5.16 --runtime static-pod",  # test_kubernetes.py
    "snapshot restore s3://backups/prod/nightly.zip",  # test_bucket.py
    "snapshot restore ./backups/nightly.zip",  # test_new_hosts.py
    "snapshot restore ./backups/nightly.zip --like etcd-inspect.json",  # test_snapshots.py
    "snapshot restore ./etcd.zip",  # test_restic.py
    "snapshot save new-addresses --fetch .",  # test_rke_restore.py
    *("plan -o plan.json", "recover --plan plan.json"),  # test_bump.py
    "recover --yes prod --patroni-primary pg1",  # tests/combinations/test_patroni.py
    "recover --work-dir /mnt/spare",  # test_data_directories.py
    "recover --image IMAGE",  # test_certificates.py
    "diagnose --trial",  # test_trial.py
    "check --trial",  # test_check_trial.py
    "undelete --from NODE:BACKUP",  # test_lost_writes.py
    "undelete --prefix /app/ --at 8812",  # test_history.py
    "undelete --object secret/shop/db",  # test_undelete.py
    "history --object secret/shop/db",  # test_undelete_guards.py, and the next
    "undelete --object secret/shop/db --replace --at 290",
    *DELETIONS,
    "recover --from ops@10.0.0.11",  # the recorded screens, and the next two
    "recover --dead node3",
    "snapshot restore before-upgrade --replace-living",
}

MENTIONED = {"clean", "init", "recover --dead", "step", "survey", "undelete", "undo"}
"""Commands that a sentence names without their arguments. The pages also have a complete line for each."""


def said() -> set[str]:
    """Every command in the written pages."""
    found = {line for page in WRITTEN for line in commands(page.read_text(encoding="utf-8"))}
    return {line for line in found if not line.startswith("COMMAND")}


@pytest.mark.slow
def test_every_documented_command_runs_on_a_real_cluster(fleet: Fleet, tmp_path: Path) -> None:
    """One cluster goes through setup, two lost disks, recoveries and undos, a dead host and snapshot restores."""
    lab, tool = fleet(3)
    left = said() - ELSEWHERE - MENTIONED
    now, backups, yes = str(tmp_path / "now.json"), tmp_path / "backups", ("--yes", lab.name)

    def typed(line: str, *argv: str, codes: tuple[int, ...] = (0,), more: tuple[str, ...] = ()) -> Ran:
        """Run a documented command. `argv` replaces a line with placeholders, and `more` is appended."""
        left.remove(line)
        ran = tool.run(*(argv or line.split()), *more)
        assert ran.code in codes, f"{line}: {ran.code}\n{ran.err}\n{ran.out}"
        return ran

    for line in ("hosts", "diagnose", "diagnose -v", "verify", "manual", "run-config etcd1"):
        typed(line)
    assert {"verdict", "findings"} <= set(typed("diagnose --json").document)
    trace = str(tmp_path / "trace.jsonl")
    typed("diagnose --trace trace.jsonl", "diagnose", "--trace", trace)
    typed("support --trace trace.jsonl", "support", "--trace", trace, "-o", str(tmp_path / "trace.tar.gz"))
    ansible = tmp_path / "inventory"
    ansible.mkdir()
    (ansible / "hosts").write_text("[etcd]\netcd1 ansible_host=192.0.2.11\n")
    sources = {
        "init --from HOST": [lab.state.hosts[0].address],
        "init --from root@10.0.0.11": [f"root@{lab.state.hosts[1].address}"],
        "init --from ops@10.0.0.11": [f"root@{lab.state.hosts[0].address}"],
        "init --from ops@10.0.0.11 --gateway ops@bastion": [
            f"root@{lab.state.hosts[0].address}",
            *("--gateway", f"root@{lab.state.hosts[2].address}"),
        ],
        "init --from cluster.yml": [str(ROOT / "tests/cases/rke-full/cluster.yml")],
        "init --from inventory/ --group etcd": [str(ansible), "--group", "etcd"],
    }
    for number, (line, source) in enumerate(sources.items()):
        left.remove(line)
        made = init(lab, tmp_path, "init", "--from", *source, "-o", str(tmp_path / f"{number}.toml"))
        assert made.returncode == 0, made.stderr

    BREAKAGES["delete"](lab, "etcd1")
    assert tool.run("history").code == 0

    lab.client().fill("/k/", 20, 20)
    typed("snapshot save everything")
    typed(
        "snapshot save before-upgrade --fetch ./backups", "snapshot", "save", "before-upgrade", "--fetch", str(backups)
    )
    for line in ("snapshot schedule --every 12h --keep 6", "snapshot list", "snapshot status", "snapshot unschedule"):
        typed(line)
    typed("snapshot prune --keep 6", more=yes)
    typed("check")
    typed("check -v")
    typed("check --without etcd2")
    [cron] = [line for line in left if "--prometheus" in line]
    typed(cron, "check", "--inventory", str(lab.inventory), "--prometheus", str(tmp_path / "check.prom"))
    many = tmp_path / "many"
    many.mkdir()
    (many / "one.toml").write_text(lab.inventory.read_text())
    typed("check --all /etc/fleetrecover/clusters", "check", "--all", str(many))

    copy = tmp_path / "copy"
    shutil.copytree(lab.host("etcd1").path("/var/lib/etcd"), copy)
    typed("inspect /path/to/a/copy", "inspect", str(copy / "member"))
    for name in ("etcd2", "etcd3"):
        lab.wipe(name)
    typed("survey --save now.json --redact", "survey", "--save", now, "--redact")
    typed("diagnose --from now.json", "diagnose", "--from", now, codes=(11,))
    typed("plan --from now.json", "plan", "--from", now)
    typed("plan")
    typed("plan --accept-damage -v")
    typed("recover --accept-damage", more=("--dry-run",))
    typed("recover --bump-revision 1000000", more=("--dry-run",))
    typed("recover --base ./backups/nightly.zip", "recover", "--base", str(backups / "before-upgrade.zip"), "--dry-run")
    typed("recover --survivor NAME", "recover", "--survivor", "etcd1", "--dry-run")
    typed("diagnose --survivor etcd2", "diagnose", "--survivor", "etcd1", codes=(11,))
    typed("recover --survivor etcd2", "recover", "--survivor", "etcd1", more=yes)
    [run] = [each["run"] for each in typed("runs", more=("--json",)).document["runs"]]
    typed("report ab12 --html report.html", "report", run[-4:], "--html", str(tmp_path / "report.html"))
    typed("support RUN", "support", run, "-o", str(tmp_path / "support.tar.gz"))
    typed("undo --last", more=yes)
    typed("recover --method reseed", more=("--dry-run",))
    typed("recover --method reset", more=yes)
    lab.wipe("etcd2")
    typed("step fence", more=yes)
    typed("recover", more=yes)
    typed("clean --finished --accept-loss 9,unknown", more=("--dry-run",))
    # 20 if the undone run's backup has more elections than the cluster: clean then asks for --accept-loss
    typed("clean --finished", more=yes, codes=(0, 20))

    typed("snapshot restore before-upgrade --dry-run")
    typed("snapshot restore latest", more=("--dry-run",))
    lab.power_off("etcd3")
    typed("diagnose --dead etcd3", codes=(10,))
    typed("recover --dead etcd3", more=yes, codes=(10,))
    left.remove("recover --dead etcd3 --yes prod")  # the line above, with its confirmation
    database = "etcd1:/var/lib/etcd/member/snap/db"
    typed("snapshot restore everything --replace-living", more=("--dead", "etcd3", *yes), codes=(10,))
    lab.wipe("etcd2")
    typed(f"snapshot restore {database}", more=("--dead", "etcd3", "--replace-living", *yes), codes=(10,))
    assert lab.client().count("/k/") == 20
    assert not left, "\n".join(sorted(left))
