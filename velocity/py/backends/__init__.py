"""Implementations of Backend that run in this process."""
