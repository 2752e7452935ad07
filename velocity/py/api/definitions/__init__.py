"""The definitions of collections: their indexes, types and consistency levels."""
