"""Resolve the user's ssh configuration the way `ssh -G` does."""
