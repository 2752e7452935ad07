"""Change streams, and the cluster time that orders their events."""
