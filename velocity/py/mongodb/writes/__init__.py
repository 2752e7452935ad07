"""Single writes, claims and commits, and the constraints that they check."""
