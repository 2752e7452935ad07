"""Translates expressions, so that MongoDB computes our engine's result or fails."""
