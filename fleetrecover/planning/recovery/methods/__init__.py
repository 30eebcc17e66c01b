"""The methods that recover from quorum loss. `registry` lists them, and `selection` chooses one."""
