"""`python -m fleetrecover`."""

from fleetrecover.cli.entry import main

main()
