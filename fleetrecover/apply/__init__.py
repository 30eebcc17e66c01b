"""Run the steps of a plan on the nodes: write the intent to the journal, act, check, write the result.

`driver` runs stages and handles lost connections. Each class of step has a handler function, listed in `handlers`.
"""

from fleetrecover._compat import keep_old_names

keep_old_names(__name__)
