"""`undelete`. `flow` is the whole, `selection` turns the options into keys, and `advice` says what else to try."""
