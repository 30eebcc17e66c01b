"""One module for each job that the program does from start to end. `session` is the loop that all changing jobs share."""
