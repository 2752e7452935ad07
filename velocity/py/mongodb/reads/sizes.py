"""Counts the documents of a collection without reading them."""

from datetime import UTC, datetime

from velocity.py.mongodb.client.connection import StoredCollection
from velocity.py.mongodb.layout import Stored, unexpired


def expired(now: int) -> Stored:
    """Return a query that uses the TTL index, whose dates are rounded up to the next second."""
    soon = datetime.fromtimestamp(now // 10**9 + 1, UTC)
    return {"_v.x": {"$lte": soon}, "_v.e": {"$lte": now}}


def count_live(documents: StoredCollection, now: int) -> int:
    """Count in the index of ids, unless expired documents await their removal."""
    if documents.find_one(expired(now), {"_id": 1}) is None:
        return documents.count_documents({}, hint="_id_")
    return documents.count_documents(unexpired(now))
