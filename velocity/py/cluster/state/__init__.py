"""The state machine: the documents that the log is applied to."""
