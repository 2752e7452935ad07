"""The MongoDB query language: filters, updates, expressions and pipelines. Storage-independent."""
