"""Job queues and locks in MongoDB. See docs/internals/queue.md."""
