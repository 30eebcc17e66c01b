"""Read the facts of every host. Nothing in this package changes a host."""

from fleetrecover._compat import keep_old_names

keep_old_names(__name__)
