"""A cluster of three nodes, compared with etcd."""
