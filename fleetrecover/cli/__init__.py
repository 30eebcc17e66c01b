"""The command line: it parses options, calls a flow, prints the result and turns errors into exit codes."""
