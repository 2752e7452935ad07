"""Logs, file metadata and snapshots."""
