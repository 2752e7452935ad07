"""StorageBackend: the whole Backend interface on a few storage primitives."""
