"""Several processes on one database: read-only, shared and served."""
