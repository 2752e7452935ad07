"""The colonyos command: a ColonyOS server, and the import of an existing site."""
