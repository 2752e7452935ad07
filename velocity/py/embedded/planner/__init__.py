"""The query planner: which index answers a query, and the cache of plans."""
