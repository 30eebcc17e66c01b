"""`undo` and `clean`, the two commands that act on the backups of a run."""
