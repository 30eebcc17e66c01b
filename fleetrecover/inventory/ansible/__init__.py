"""Read an Ansible inventory: with Ansible's own program where it is installed, else with these parsers."""
