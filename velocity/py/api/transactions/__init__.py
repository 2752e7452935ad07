"""Transactions and atomic batches, on any Backend."""
