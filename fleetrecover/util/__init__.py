"""Small helpers that know nothing about etcd."""
