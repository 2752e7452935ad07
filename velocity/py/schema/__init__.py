"""Schemas, and conversion of documents to application types."""
