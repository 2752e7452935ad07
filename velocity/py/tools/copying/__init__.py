"""Copies one database to another: `velocity.copy` and `velocity copy`."""
