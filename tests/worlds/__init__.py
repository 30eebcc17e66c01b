"""Generated scenarios: random clusters with random faults, recovered by a scripted operator that follows only the hints."""
