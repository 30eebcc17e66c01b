"""Replay the history of keys, and plan how deleted objects come back. The code here is pure."""
