"""Workers that share a directory while its owner fails, and the audit of what they were told."""
