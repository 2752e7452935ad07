"""The serve command, for a single database or a cluster node."""
