"""The tools built on the database. The database imports none of them statically."""
