"""Raft: the replicated log, elections and membership, independent of the state machine."""
