"""Clustering and replication: Raft, its state machine, and the backend of a node."""
