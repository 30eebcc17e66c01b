"""`python -m fleetrecover.cli`."""

from fleetrecover.cli.entry import main

main()
