"""Queue, lock and transaction traffic on a cluster, for its soak test and the rolling upgrade."""
