"""What is wrong with the cluster: the verdict, the findings and their advice. Pure."""
