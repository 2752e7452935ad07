"""Workers that share a directory while its owner fails, and an audit of their outcomes."""
