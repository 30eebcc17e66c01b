"""One module for each end-to-end operation. `session` has the loop shared by all operations that change nodes."""
