"""The definition of an etcd that runs as a systemd service, and the definitions derived from it."""
