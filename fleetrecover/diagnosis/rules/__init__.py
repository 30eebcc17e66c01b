"""The rules that turn facts into findings, one module for each subject."""
