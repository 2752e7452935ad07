"""The settings of a database, of TLS and of a cluster."""
