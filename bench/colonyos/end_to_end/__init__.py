"""ColonyOS servers measured through HTTP."""
