"""Benchmarks that compare VelocityDB with other stores. See README.md."""
