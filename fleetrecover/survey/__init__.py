"""Read the facts of every host. Nothing in this package changes a host."""
