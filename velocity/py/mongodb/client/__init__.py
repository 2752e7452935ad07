"""The connection to MongoDB: its driver, time limits, errors and transactions."""
