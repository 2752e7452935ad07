"""Backups, health checks and statistics."""
