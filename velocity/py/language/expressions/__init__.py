"""Expressions of MongoDB's language: in pipelines, updates and $expr."""
