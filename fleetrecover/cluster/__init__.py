"""What the facts mean: members, instances, copies of the data and runs. Pure; it makes no findings and gives no advice.

What knows Kubernetes' objects belongs in `kubernetes`.
"""
