"""Columnar export and import."""
