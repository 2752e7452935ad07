"""MongoDB expressions, as used in pipelines, updates and $expr."""
