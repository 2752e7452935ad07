"""Certificates and encrypted connections."""
