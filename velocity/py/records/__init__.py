"""Enums and frozen records that calls take and return."""
