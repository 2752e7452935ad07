"""The processes of `velocity worker`. docs/internals/queue.md describes how they cooperate."""
