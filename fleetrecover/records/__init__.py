"""What the program writes down on the bastion: journals, JSON documents and saved plans."""
