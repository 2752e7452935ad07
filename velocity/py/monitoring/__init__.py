"""Statistics, health checks, alerts and metrics."""
