"""Aggregation pipelines, compatible with MongoDB."""
