"""`fleetrecover check`: find on a healthy day what would stop a recovery.

A finding of `diagnose` appears in the row that its type names in `check`. A new row is an entry in `table.py`, and a
file if it has rules of its own.
"""
