"""Runs the longest possible prefix of a pipeline in MongoDB."""
