"""Reads and queries, and their translation for MongoDB."""
