"""The web console, and the HTTP endpoints for health, metrics and counters."""
