"""The same program on the embedded engine and on a sharded MongoDB."""
