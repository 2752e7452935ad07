"""Backup, restore, verify and repair."""
