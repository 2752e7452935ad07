"""The definitions of collections, and the MongoDB collections and indexes that they imply."""
