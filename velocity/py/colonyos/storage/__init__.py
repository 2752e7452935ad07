"""The adapter's collections, transactions, sequence numbers and argument checks."""
