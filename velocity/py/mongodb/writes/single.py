"""SingleWrites: writes of one document, which do not read it first.

They rely on a cached definition. If it is outdated, the server rejects them. That requires a
transaction for a deletion (commit.py). The others take one round trip.
"""

import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from pymongo.client_session import ClientSession

from velocity._core.document import Document, revision_parts
from velocity._core.engine import CASResult, cas_result_of, make_documents
from velocity.py.api.writes.swap import Swap
from velocity.py.external.primitives import Change, Record
from velocity.py.mongodb.client import transactions
from velocity.py.mongodb.layout import (
    Stored,
    decode_record,
    encode_record,
    encode_value,
    unexpired,
)
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes import edits
from velocity.py.mongodb.writes.commit import lock_for_deletion, write_documents
from velocity.py.mongodb.writes.edits import Edit, Unsuitable
from velocity.py.mongodb.writes.positional import Selectors
from velocity.py.mongodb.writes.rules import Rules
from velocity.py.values.clock import commit_time
from velocity.py.values.equality import values_equal

ONLY_OUTCOME = {"_id": 0, "_v.v": 1, "_v.t": 1}
_MISSING = object()


class Modified(NamedTuple):
    """A document after or before an edit, and whether the edit's guards held."""

    stored: Stored
    applied: bool


class SingleWrites:
    """The methods raise Unsuitable, SchemaError or RejectedError only if nothing was written.

    With `returns_old`, `modify` returns the document as it was before the edit. `returned` is a
    `Projection.top_level` for that document.
    """

    def __init__(
        self,
        source: Source,
        rules: Rules,
        returns_old: bool = False,
        returned: dict[str, bool] | None = None,
    ) -> None:
        self.source, self.rules, self._returns_old = source, rules, returns_old
        self._returned = returned

    def write(self, kind: str, id: str, fields: Any, ttl: Any) -> int:
        """Apply an operation of `Backend.apply` that has no condition, and return its result."""
        if kind == "delete":
            return self.delete(id)
        if kind == "insert":
            return self._insert(id, fields, ttl).version
        if kind == "update":
            edit = edits.merge(self.rules, id, fields, ttl)
        else:
            edit = edits.replacement(self.rules, id, fields, ttl, upsert=kind == "put")
        return self._edit(id, edit, upsert=kind == "put")

    def delete(self, id: str, stamp: int | None = None) -> int:
        """Delete a live document, if it has the given stamp. Return the number of documents."""
        if self.rules.definition.unique_indexes:
            raise Unsuitable
        self.rules.plain(id, {})
        query = {"_id": id, **unexpired(time.time_ns())}
        if stamp is not None:
            query["_v.m"] = stamp
        found = False

        def work(session: ClientSession) -> bool:
            nonlocal found
            source = self.source._replace(session=session)
            if found := lock_for_deletion(source, query):
                with source.call(writes=True):
                    source.documents.delete_one({"_id": id}, session=session)
            return True  # the commit also waits until an absence is durable

        # A router's snapshot may lack a document that was written through another router.
        connection = self.source.connection
        transactions.run(connection, work, connection.timeout, read_concern="local")
        return int(found)

    def apply_operators(self, id: str, update: Any, ttl: Any, array_filters: Any) -> int:
        selectors = Selectors(None, array_filters)
        return self._edit(id, edits.operators(self.rules, id, update, ttl, selectors))

    def rewrite(self, old: Document, fields: Mapping[str, Any], ttl: Any) -> Document | None:
        """Replace the fields of a document. Return None if it has changed since it was read."""
        new, before = self.rules.document(old.id, fields, defaults=False), old.to_dict()
        if self.rules.definition.unique_indexes:
            changed = (
                [name]
                for name in before.keys() | new.keys()
                if not values_equal(before.get(name, _MISSING), new.get(name, _MISSING))
            )
            if ttl is not None or any(index.unique for index in self.rules.indexes_on(changed)):
                raise Unsuitable
        now = time.time_ns()
        created, stamp, expires = old._times
        if 0 < expires <= now:
            return None
        expires = edits.expiry(ttl, now) or expires
        record = Record(old.id, new, old.version + 1, created, max(now, stamp + 1), expires)
        definition = self.source.definition
        change = Change(definition.number, definition.metadata, None, {old.id: stamp}, [record])
        return make_documents([record])[0] if write_documents(self.source, change, []) else None

    def compare_and_swap(self, id: str, swap: Swap, replace: bool, ttl: Any) -> CASResult:
        if not 0 <= (swap.version or 0) < 2**63:
            raise Unsuitable
        if swap.holds(None):
            record = self._insert(id, swap.value, ttl)
            return cas_result_of(True, record.version, record.fields, record.stamp)
        guards = [] if swap.version is None else [{"$eq": ["$_v.v", swap.version]}]
        if swap.revision is not None:
            stamp, version = revision_parts(swap.revision)
            if version >= 2**63:
                raise Unsuitable
            guards += [{"$eq": ["$_v.m", stamp]}, {"$eq": ["$_v.v", version]}]
        for name, value in self.rules.plain(id, swap.expected or {}).items():
            stored = {"$ifNull": [edits.field(name), None]}
            guards.append({"$eq": [stored, {"$literal": encode_value(value)}]})
        if replace:
            edit = edits.replacement(self.rules, id, swap.value, ttl, upsert=False)
        else:
            edit = edits.merge(self.rules, id, swap.value, ttl)
        modified = self.modify({"_id": id}, edit.guarded(guards))
        if modified is None:
            return cas_result_of(False, 0, None)
        record = decode_record(modified.stored)
        if not modified.applied and swap.holds(make_documents([record])[0]):
            raise Unsuitable  # MongoDB's equality of objects depends on the order of their fields
        return cas_result_of(modified.applied, record.version, record.fields, record.stamp)

    def modify(self, query: Stored, edit: Edit, **options: Any) -> Modified | None:
        """Edit the first live document that matches a query. Return None if there is none."""
        pipeline, token = edit.pipeline()
        if not options.get("upsert"):
            query = {**query, **unexpired(edit.now)}
        if self._returns_old:
            old = _projected(self._returned) if self._returned else "$$ROOT"
            options["projection"] = {"_id": 0, "old": old, "applied": {"$and": edit.guards}}
        elif self._returned:
            options["projection"] = self._returned
        with self.source.call(writes=True):
            stored = self.source.documents.find_one_and_update(
                query, pipeline, return_document=not self._returns_old, **options
            )
        if stored is None:
            return None
        if self._returns_old:
            if "_v" in stored:  # the reply to a retry of an applied write has no projection
                return Modified(stored, True)
            return Modified(stored["old"], stored["applied"])
        return Modified(stored, token is None or stored["_v"].get("t") == token)

    def _edit(self, id: str, edit: Edit, upsert: bool = False) -> int:
        modified = self.modify({"_id": id}, edit, projection=ONLY_OUTCOME, upsert=upsert)
        if modified is None or not modified.applied:
            raise Unsuitable
        return int(modified.stored["_v"]["v"])

    def _insert(self, id: str, fields: Any, ttl: Any) -> Record:
        if self.rules.definition.unique_indexes:
            raise Unsuitable
        now = time.time_ns()
        stamp, expires = commit_time(now), edits.expiry(ttl, now)
        record = Record(id, self.rules.document(id, fields), 1, stamp, stamp, expires)
        with self.source.call(writes=True):
            self.source.documents.insert_one(
                encode_record(record, self.rules.definition.generation)
            )
        return record


def _projected(flags: dict[str, bool]) -> Stored:
    """Return a projection of top-level fields as an expression."""
    stays = {"$eq": [{"$in": ["$$this.k", list(flags)]}, all(flags.values())]}
    return {"$arrayToObject": {"$filter": {"input": {"$objectToArray": "$$ROOT"}, "cond": stays}}}
