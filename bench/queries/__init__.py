"""Queries compared with SQLite, DuckDB and loops over dicts."""
