"""The commands that run as services: a server, a cluster node, the web console and a worker."""
