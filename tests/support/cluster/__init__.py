"""Clusters for tests: nodes in this process or as processes, clients, and network faults."""
