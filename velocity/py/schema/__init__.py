"""Schemas, and documents as instances of a program's own types."""
