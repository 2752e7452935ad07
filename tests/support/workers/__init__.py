"""The same application for each kind of worker, and the processes that run it."""
