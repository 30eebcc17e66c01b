"""An instance has exited only if its unit shows that."""

from dataclasses import replace

import pytest

from fleetrecover.shell import services
from tests.shell.shells import EACH_SHELL, program, run

OWN, LENT = "etcd.service", "etcd.service+7"


def status_of(shell, root, instance, *, exe="", environment="", state="running", alone=False):
    """Run the real script on a unit whose next start is LENT's. Without `exe`, the unit has no process."""
    (root / "records" / instance).mkdir(parents=True)
    (root / "records" / instance / "name").write_text("wanted")
    if alone:
        (root / "records" / instance / "alone").touch()
    else:
        (root / "run/etcd.service.d").mkdir(parents=True)
        (root / "run/etcd.service.d" / services.LENT).write_text(f"# fleetrecover {LENT}\n")
    (root / "proc/9").mkdir(parents=True)
    (root / "proc/9/exe").symlink_to(exe or "none")
    (root / "proc/9/environ").write_text(environment)
    tools = program(root / "bin", "systemctl", f"printf 'MainPID={9 if exe else 0}\\nSubState={state}\\n'")
    command = services.read_service_state("wanted").command
    script = command.script.replace(services.RECORDS, f"{root}/records").replace(services.VOLATILE, f"{root}/run")
    return (
        run(shell, replace(command, script=script.replace("/proc/", f"{root}/proc/")), tools).stdout.decode().split()[1]
    )


@pytest.mark.parametrize("shell", EACH_SHELL)
@pytest.mark.parametrize(
    ("instance", "unit", "status"),
    [
        (LENT, {"exe": "/usr/lib/systemd/systemd", "environment": "TERM=linux\0"}, "running"),
        (LENT, {"exe": "/usr/lib/systemd/systemd-executor", "environment": "TERM=linux\0", "alone": True}, "running"),
        (OWN, {"exe": "/usr/lib/systemd/systemd", "environment": "TERM=linux\0"}, "exited"),
        (LENT, {"exe": "/usr/bin/etcd"}, "running"),
        (LENT, {"exe": "/usr/bin/etcd", "environment": f"A=b\0{services.MARK}={LENT}\0"}, "running"),
        (LENT, {"exe": "/usr/bin/etcd", "environment": "A=b\0"}, "exited"),
        (OWN, {"exe": "/usr/bin/etcd", "environment": "A=b\0"}, "running"),
        (LENT, {"state": "start-pre"}, "created"),
        (LENT, {"state": "auto-restart-queued"}, "restarting"),
        (LENT, {"state": "failed"}, "exited"),
    ],
)
def test_a_process_before_its_exec_is_the_instance_that_its_unit_starts(shell, tmp_path, instance, unit, status):
    assert status_of(shell, tmp_path, instance, **unit) == status
