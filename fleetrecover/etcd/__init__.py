"""Readers and writers of the formats of etcd: its flags, its WAL, its bbolt database, snapshots and the output of etcdctl."""
