"""A running node: the threads, transport and log store around Raft."""
