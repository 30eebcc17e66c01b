"""Printed commands for other programs are typed by a lab test, and those that change something are built in one module."""

import annotationlib
import ast
import inspect
import re
import shlex
import subprocess

import pytest

from fleetrecover.diagnosis.suggestions import OnHost
from fleetrecover.model import Fleet, Host
from fleetrecover.runtime import manual
from fleetrecover.runtime.containers import ContainerManualCommands
from tests.advised import advised, typed
from tests.fakes.surveys import container
from tests.sources import MODULES, nodes_of
from tests.terminal import NESTED_QUOTE

CHANGING_VERBS = {"stop", "start", "rename", "remove", "autostart", "no_autostart", "copy_out", "get_image"}
CHANGING_COMMAND = re.compile(
    r"`(?:sudo )?(?:rke |etcdutl |etcdctl (?!endpoint)|systemctl (?:start|stop|restart|enable|disable|daemon-reload)"
    r"|(?:docker|podman|crictl) (?!ps|inspect|image inspect|logs|run`|run --[\w-]+`|compose up` there)"
    r"|kubectl .*edit|mv |rm |cp |usermod )"
)
NOT_ADVICE = ("fleetrecover.lab", "fleetrecover.steps", "fleetrecover.cli")
"""The lab's own errors, the descriptions of what a plan runs, and help texts."""


NO_RKE = "RKE's own step: it needs the rke program and Rancher's images. test_printed_commands.py imitates its effect"
NO_CRICTL = "neither Debian 12 nor conda-forge packages crictl; the same advice is typed for a kubelet on Docker"
CANNOT_RUN = {
    "manual.rke_up": NO_RKE,
    "manual.rke_restore_snapshot": NO_RKE.replace("test_printed_commands.py", "test_rke_restore.py"),
    "manual.rke_rotate_certificates": NO_RKE,
    "manual.restore_server_snapshot": "k3s's and RKE2's own restore, which needs the real program",
    "PodManualCommands.etcdctl with crictl": NO_CRICTL,
    "PodManualCommands.get_image with crictl": NO_CRICTL,
    "PodManualCommands.list with crictl": NO_CRICTL,
    "etcdctl alarm list": "it is printed for an alarm other than NOSPACE and CORRUPT, and no etcd has one",
    "ssh-add -s {}": "it needs a PKCS#11 token",
}
"""Advice that no lab test types, and why."""

NOT_TO_TYPE = {
    "it names what fleetrecover ran, or a program's options or output": (
        *("docker run", "docker run --gpus", "docker run --health-cmd", "podman run", "{} run"),
        *("docker inspect", "docker image inspect", "{} inspect", "sudo -n sh", "ssh -G", "getent hosts"),
    ),
    "the advice is not to run it": ("docker compose up",),
    "it is a sentence": ("ServiceManualCommands.get_image",),
    "no rule prints it for a service, which keeps its name and has no files inside": (
        "ServiceManualCommands.rename",
        "ServiceManualCommands.copy_out",
    ),
}
"""What the search finds, but is no advice."""


@pytest.mark.long
def test_every_advised_command_is_typed_on_the_lab_or_has_a_reason():
    mentioned = [command for commands in NOT_TO_TYPE.values() for command in commands]
    accounted = [*typed(), *CANNOT_RUN, *mentioned]
    assert set(accounted) == advised()
    assert len(accounted) == len(set(accounted))


@pytest.mark.long
def test_no_message_spells_a_command_that_changes_something():
    spelled = [
        f"{module}:{call.lineno}"
        for module in MODULES
        if not module.startswith(NOT_ADVICE)
        for call in nodes_of(module, ast.Call)
        if getattr(call.func, "id", "") in ("_", "N_", "NN_", "ngettext")
        for template in call.args
        if isinstance(template, ast.Constant) and CHANGING_COMMAND.search(str(template.value))
    ]
    assert spelled == []


@pytest.mark.long
def test_only_the_manual_commands_module_spells_a_line_that_changes_something():
    spelled = [
        f"{module}:{call.lineno}"
        for module in MODULES
        if not module.startswith((*NOT_ADVICE, manual.__name__))
        for call in nodes_of(module, ast.Call)
        if getattr(call.func, "id", "") in ("Local", "Typed")
        and CHANGING_COMMAND.match("`" + ast.unparse(call.args[0]).lstrip("f").lstrip("'\""))
    ]
    assert spelled == []


@pytest.mark.long
def test_only_the_manual_commands_module_uses_a_runtimes_changing_commands():
    used = [
        f"{module}:{node.lineno}"
        for module in MODULES
        if not module.startswith((*NOT_ADVICE, manual.__name__))
        for node in nodes_of(module, ast.Attribute)
        if node.attr in CHANGING_VERBS and ast.unparse(node.value).rpartition(".")[2] == "manual_commands"
    ]
    assert used == []


SAMPLES = {
    "str": "/a/word",
    "bool": True,
    "Sequence[str]": ["one", "two"],
    "Mapping[str, str]": {"10.0.0.1": "10.0.0.2"},
    "ManualCommands": ContainerManualCommands("docker"),
    "Container": container("running"),
    "Container | None": container("running"),
    "DataDir | None": None,
    "Iterable[tuple[int, Sequence[str]]]": [(1, ["https://10.0.0.1:2380"])],
}
"""An argument of each type."""
COMMANDS = [
    each
    for name, each in inspect.getmembers(manual, inspect.isfunction)
    if (each.__module__, each.__name__) == (manual.__name__, name) and not name.startswith("_")
]


@pytest.mark.parametrize("command", COMMANDS)
def test_no_printed_line_has_nested_quotes(command):
    """The lab's tests check the lines that they type, too."""
    signature = inspect.signature(command, annotation_format=annotationlib.Format.STRING)
    parameters = [each for each in signature.parameters.values() if each.kind != each.VAR_POSITIONAL]
    text = command(**{each.name: SAMPLES[each.annotation] for each in parameters})
    assert NESTED_QUOTE not in str(OnHost(Fleet("prod", ()), Host("etcd1", "10.0.0.1", user="ops"), text))


@pytest.mark.parametrize("default", ["node", "node1"])
def test_kubeadms_default_name_is_replaced_as_a_whole(default):
    """kubeadm 1.20 prints the host's name there, and later versions `node`."""
    words = shlex.split(manual.kubeadm_reissue_etcd_certs("/pki/etcd", "node1", "10.0.0.1"))
    defaults = f"nodeRegistration:\n  name: {default}\nclusterName: kubernetes\n"
    edited = subprocess.check_output(["sed", words[words.index("sed") + 2]], input=defaults, text=True)
    assert edited == "nodeRegistration:\n  name: node1\nclusterName: kubernetes\n"
