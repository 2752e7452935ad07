"""StorageBackend: the complete Backend interface, built on a few storage primitives."""
