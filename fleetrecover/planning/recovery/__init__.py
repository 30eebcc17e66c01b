"""Plan a recovery or a repair. `planner` chooses the remedy, and `methods` has the two for a lost quorum."""
