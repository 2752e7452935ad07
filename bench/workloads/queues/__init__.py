"""The job queue, and the task frameworks that run on it."""
