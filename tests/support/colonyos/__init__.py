"""Factories, checks and worker processes for the tests of the ColonyOS adapter."""
