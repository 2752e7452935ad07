"""The job queue and the lock, on any Backend. See docs/internals/queue.md."""
