"""The cases, data and counters of tests/growth."""
