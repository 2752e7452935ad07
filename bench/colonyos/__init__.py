"""ColonyOSAdapter compared with PostgreSQL using ColonyOS's own schema and statements."""
