"""Measures how long each call holds up a cluster node that has a large collection."""
