"""The database in this process: the Python half of the engine."""
