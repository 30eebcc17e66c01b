"""`undo` and `clean`, which act on the backups of a run. `flow` has the first, and `cleanup` the second."""
