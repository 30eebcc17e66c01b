"""Thin wrappers for released functions and classes that were merged or changed shape.

Only `_compat.py` refers to them. They are separate from it because they import the layers above it.
"""
