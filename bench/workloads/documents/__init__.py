"""Reads and writes of documents: throughput, latency and scaling with threads."""
