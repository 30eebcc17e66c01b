"""What the facts mean: members, instances, copies of the data and runs. Pure; it makes no findings and gives no advice."""
