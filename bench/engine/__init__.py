"""Benchmarks of complete operations through the public API."""
