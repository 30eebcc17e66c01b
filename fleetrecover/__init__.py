"""Restore an etcd cluster after permanent quorum loss, and report which writes may have been lost."""

__version__ = "0.13.0"
