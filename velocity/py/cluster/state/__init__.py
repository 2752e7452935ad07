"""The replicated state machine: the documents that the Raft log is applied to."""
