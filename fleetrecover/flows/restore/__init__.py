"""`snapshot restore`. `flow` is the whole, `observe` its read-only half, and `run` applies the plan."""
