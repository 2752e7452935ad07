"""Turns the writes to quorum and strong collections into calls for the Raft log."""
