"""ColonyOS servers measured through HTTP: `python -m bench.colonyos.end_to_end --help`."""
