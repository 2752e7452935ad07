"""Colonies and their members: users, executors, functions and locations."""
