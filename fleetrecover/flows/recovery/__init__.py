"""`recover`, `plan` and the fab tasks. `flow` is the whole, `observe` its read-only half, and `run` applies the plan."""
