"""The leases in the catalog. They are outside the metadata, so a renewal repeats no write."""

from velocity._core.errors import collection_dropped_error
from velocity.py.external.leases import State
from velocity.py.mongodb.client.connection import Connection, StoredCollection
from velocity.py.mongodb.client.errors import DUPLICATE_KEY, RejectedError
from velocity.py.mongodb.definitions.entries import FORMAT, state_fields
from velocity.py.mongodb.layout import Stored


class EntryStore:
    """Keeps a collection's lease in its entry."""

    def __init__(
        self, connection: Connection, entries: StoredCollection, number: int, name: str
    ) -> None:
        self._connection, self._entries, self._name = connection, entries, name
        self._live = {"_id": number, "state": "live"}

    def read(self) -> State | None:
        with self._connection.call():
            entry = self._entries.find_one(self._live, {"lease": 1})
        if entry is None:
            raise collection_dropped_error(self._name)
        return entry.get("lease")

    def replace(self, token: str, new: State | None) -> bool:
        update: Stored = {"$unset": {"lease": ""}} if new is None else {"$set": {"lease": new}}
        with self._connection.call(writes=True):
            return bool(self._entries.update_one(self._live | _with(token), update).matched_count)


class NameStore:
    """Keeps the lease for the creation of a collection in a document whose id is the name."""

    def __init__(self, connection: Connection, entries: StoredCollection, name: str) -> None:
        self._connection, self._entries, self._named = connection, entries, {"_id": name}

    def read(self) -> State | None:
        with self._connection.call():
            return (self._entries.find_one(self._named) or {}).get("lease")

    def replace(self, token: str, new: State | None) -> bool:
        query = self._named | _with(token)
        try:
            with self._connection.call(writes=True):
                if new is None:
                    return bool(self._entries.delete_one(query).deleted_count)
                entry = {"format": FORMAT, **state_fields("reserved"), "lease": new}
                result = self._entries.replace_one(query, entry, upsert=not token)
        except RejectedError as error:
            if error.code != DUPLICATE_KEY:
                raise
            return False
        return bool(result.matched_count) or not token


def _with(token: str) -> Stored:
    return {"lease.token": token or {"$in": ["", None]}}
