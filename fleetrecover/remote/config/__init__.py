"""Resolve the user's ssh configuration with `ssh -G`."""
