"""What to do: the steps of a recovery, repair, restore, undo or clean-up, made from a survey. Pure."""
