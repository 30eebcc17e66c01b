"""Load `hosts.toml`, or draft one from an RKE file, an Ansible inventory or a node."""

from fleetrecover._compat import keep_old_names

keep_old_names(__name__)
