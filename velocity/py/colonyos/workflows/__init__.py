"""Workflows: graphs of processes that depend on each other."""
