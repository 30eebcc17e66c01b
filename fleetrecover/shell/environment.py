"""Environment variables that tell a script how it got its permissions (see `login_shell`)."""

from fleetrecover.shell.syntax import sh

LOGIN = "FLEETRECOVER_LOGIN"
"""In a root shell started through the container runtime: the PID of the script's SSH session."""
THROUGH = "FLEETRECOVER_THROUGH"
"""In a root shell started through the container runtime: the runtime's CLI."""
NO_ENGINE = "FLEETRECOVER_NO_ENGINE"
"""In a non-root shell: the reason why the runtime cannot provide root, as a message."""

HELPER_LABEL = "fleetrecover.helper"
"""Labels a container that only provides root while a script runs. It is never an etcd, whatever its image."""

ONE_THREAD = "GOMAXPROCS=1"
"""Saves short-lived Go programs such as docker and etcdctl the fifth of their time that goes into starting threads."""

WHO = sh(t"""\
printf 'who=%s (uid %s)\\n' "$(id -un 2>/dev/null)" "$(id -u)"
echo "no-engine=${{{NO_ENGINE}:-}}"
""")
"""Lines that print the script's user as `who=`, and NO_ENGINE as `no-engine=`."""
