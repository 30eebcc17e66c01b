"""Run the steps of a plan on the nodes: write the intent to the journal, act, check, write the result.

`driver` runs stages and handles lost connections. Each class of step has a handler function, listed in `handlers`.
"""
