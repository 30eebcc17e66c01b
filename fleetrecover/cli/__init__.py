"""The command line: it parses options, calls a flow, prints the result and turns errors into exit codes."""

from fleetrecover._compat import keep_old_names

keep_old_names(__name__)
