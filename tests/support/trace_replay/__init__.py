"""Replays a job trace through a queue on a server that is restarted and killed."""
