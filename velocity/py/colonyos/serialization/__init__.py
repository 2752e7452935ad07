"""Conversion between the ColonyOS types and their JSON."""
