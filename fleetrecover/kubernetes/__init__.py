"""Kubernetes objects as etcd stores them: their encoding, their dependencies, and their deletions in a history. Pure."""
