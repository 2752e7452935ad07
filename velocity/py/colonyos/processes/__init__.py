"""Processes: their documents, attributes, queue and lifecycle."""
