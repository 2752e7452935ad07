"""Changes of schemas and indexes, whose scans run on the shards."""
