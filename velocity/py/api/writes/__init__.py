"""Writes that consist of several primitives of a Backend."""
