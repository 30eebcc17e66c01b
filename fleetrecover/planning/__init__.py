"""What to do: the steps of a plan, made from a survey. Pure.

Recovery, restore, undo and undelete each have a package, which begins at its `planner`. The modules beside them are what
several of the four share.
"""
