"""`velocity serve --http`: the web UI, and the endpoints for health, metrics and counters."""
