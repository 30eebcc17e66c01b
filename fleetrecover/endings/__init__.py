"""Decide what a command reports when it ends: the cause, and the next steps."""
