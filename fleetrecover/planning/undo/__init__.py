"""Plan `undo`, which restores the backups of a run, and `clean`, which deletes them."""
