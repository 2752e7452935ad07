"""Aggregation: MongoDB's pipelines over a collection."""
