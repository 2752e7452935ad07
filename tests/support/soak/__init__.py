"""A long mixed workload, checked against plain dicts.

Run it with `make soak`. measures.py has the limits on the growth of each resource.
"""
