"""Processes that compete for a directory across mounts and sandboxes."""
