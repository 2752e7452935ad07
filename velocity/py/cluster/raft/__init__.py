"""Raft: the replicated log, elections and membership. It knows no documents."""
