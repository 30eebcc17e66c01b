"""Fabric tasks that recover an etcd cluster one step at a time, as docs/runbook.md describes.

Run `fab --list` to list them in the runbook's order, and `fab --help TASK` to see one task's options. They read the
hosts from hosts.toml, and are defined in fleetrecover/tasks.py.
"""

from fleetrecover.tasks import *  # the other names that programs import from this module
from fleetrecover.tasks import (
    diagnose,
    fence,
    join,
    keep_data,
    member_add,
    plan,
    promote,
    reset,
    run_config,
    start,
    survey,
    undo,
    verify,
)
