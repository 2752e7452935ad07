"""Blueprints, their definitions and their history."""
