"""A long mixed workload, checked against plain dicts.

See `make soak` and docs/internals/testing.md.
"""
