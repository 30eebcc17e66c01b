"""List, save, fetch, prune and schedule snapshots. `archive` and `catalogue` do not touch any host."""
