"""`docker inspect` ↔ a typed container spec ↔ `docker run`, and etcd's configuration within it. Pure: no I/O.

`inspect` parses the engine's JSON into a `spec.ContainerSpec`, and `argv` converts between a spec and a command line.
`etcd_config` says what etcd makes of its flags and environment. `rewrite` derives the isolated, normal and joining
containers, and another member's.
"""
