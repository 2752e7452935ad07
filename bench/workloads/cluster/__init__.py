"""Clusters: three nodes compared with etcd, and the MongoDB backend compared with pymongo."""
