"""Load `hosts.toml`, or draft one from an RKE file, an Ansible inventory or a node."""
