"""Shared test helpers: databases in every mode, models, child processes, files and faults."""
