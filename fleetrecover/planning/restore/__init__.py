"""Plan the restore of a snapshot. `planner` checks the `inputs` with `preflight`, and lists the `stages`."""
