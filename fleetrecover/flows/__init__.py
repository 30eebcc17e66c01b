"""Operations from start to end. `session` has the loop shared by all that change nodes.

Recovery, restore, undo and undelete each have a package, which begins at its `flow`. The modules beside them are the read-only
commands, and what several of the four share.
"""
