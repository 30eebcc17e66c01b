"""What only programs written against an earlier release need. The present code never uses it.

`moved.py` and `renamed.py` are the tables that `_compat.py` applies. The other modules are thin wrappers for functions and
classes that were merged or changed shape.
"""
