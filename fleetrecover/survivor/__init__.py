"""Which member's data wins, and what that choice proves. Pure."""
