"""Imports a site from the PostgreSQL database of a ColonyOS server."""
