"""MongoDB's query language: filters, updates, expressions, pipelines. It reads no storage."""
