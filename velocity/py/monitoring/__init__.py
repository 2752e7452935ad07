"""Statistics, health, alarms and metrics."""
