"""Decide which deleted or overwritten keys go back into the running cluster, and in which order."""
