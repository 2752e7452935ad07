"""A ColonyOS server on the adapter. It requires the extra `colonyos`."""
