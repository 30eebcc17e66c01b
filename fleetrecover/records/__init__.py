"""The records kept on the bastion: journals, JSON documents and saved plans."""
