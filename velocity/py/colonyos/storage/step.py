"""Step: the transaction in which the adapter changes several documents."""

from collections.abc import Callable, Mapping
from typing import Any, Literal

from velocity._core.document import Document
from velocity._core.engine import begin_transaction
from velocity._core.errors import ConflictError, SchemaError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.transactions.transaction import DirectTransaction, Transaction
from velocity.py.colonyos.storage.turns import Turn
from velocity.py.embedded.backend import EmbeddedBackend

READS_BY_ID_MAX = 2  # from a server

Fields = list[str] | Mapping[str, Any]  # paths, or a projection


class Step(Transaction):
    """A transaction whose queries do not conflict with writes to other documents."""

    turn: Turn  # set by Store._atomically
    competes_for = ""  # after a conflict, steps with the same value take turns
    follow_ups: tuple[Callable[[Any], None], ...] = ()  # called with the store after the commit
    witnesses: tuple[Document, ...] = ()  # see workflows/counters.py
    _peek_level: Literal["local"] | None = None

    def __enter__(self) -> Step:
        """Unlike a transaction's block, this allows other writes, such as to reserve numbers."""
        return self

    def get(self, collection: str, id: str, default: Any = None) -> Any:
        """Like Transaction.get, but return the default for an invalid id."""
        try:
            return super().get(collection, id, default)
        except SchemaError:
            return default

    def find_committed(
        self,
        collection: str,
        filter: Mapping[str, Any],
        sort: str | list[str] | None = None,
        limit: int | None = None,
    ) -> list[Document]:
        """Return the committed matches, and record each as if it had been read by id.

        A document that starts to match before the commit is not detected: it is ordered after this
        step.
        """
        found = self._db.collection(collection).find(filter, sort=sort, limit=limit).documents
        for document in found:
            self.remember(collection, document)
        return found

    def remember(self, collection: str, document: Document) -> None:
        """Have the commit check that a document, found outside of this step, has not changed."""
        self._record_read(collection, document)

    def take_turn(self, graph_id: str) -> None:
        """Wait for this process's other steps of a graph. Call it before reading the graph."""
        self.turn.take(self._db, graph_id)

    def peek(
        self, collection: str, filter: Mapping[str, Any], fields: Fields, sort: str | None = None
    ) -> Document | None:
        """Return these fields of the first committed match, without recording the read.

        The result is at least as recent as the step's other reads.
        """
        handle = self._db.collection(collection)
        return handle.find_one(filter, sort=sort, fields=fields, consistency=self._peek_level)

    def has_more(self, collection: str, filter: Mapping[str, Any], sort: str, than: int) -> bool:
        """Like `peek`, but return whether there are more matches than this, which it skips."""
        handle = self._db.collection(collection)
        level = self._peek_level
        found = handle.find(filter, sort=sort, limit=1, offset=than, fields=[], consistency=level)
        return bool(found.documents)

    def peek_many(self, collection: str, ids: list[str], fields: list[str]) -> list[Document]:
        """Like `peek`, for those of the ids that exist, in their order."""
        # A query copies whole documents, unlike a read by id, but it saves round trips.
        if len(ids) <= READS_BY_ID_MAX or isinstance(self._db._backend, EmbeddedBackend):
            found = (self.peek(collection, {"_id": id}, fields) for id in ids)
            return [each for each in found if each is not None]
        handle = self._db.collection(collection)
        by_id = {each.id: each for each in handle.find({"_id": {"$in": ids}}, fields=fields)}
        return [by_id[id] for id in ids if id in by_id]

    def require_unchanged(self, collection: str, part: Document) -> None:
        """Like `remember`, for a part of a document, which `get` must not return."""
        self._ops.insert(0, ("check", self._handle(collection), part.id, None, None, part._stamp))

    def check_parts(self) -> None:
        """Raise ConflictError now if a document passed to `require_unchanged` has changed."""
        for kind, handle, id, _, _, stamp in self._ops:
            if kind == "check":
                current = self.peek(handle.name, {"_id": id}, [])
                if current is None or current._stamp != stamp:
                    raise ConflictError(f"document {id!r} was changed by a concurrent write")

    def collections_read(self) -> list[Collection]:
        """Return the collections in which the step has read documents."""
        return [self._db._handle(name) for name in {name for name, _ in self._read}]

    def insert_new(self, collection: str, id: str, fields: dict[str, Any]) -> None:
        """Like insert, but only the commit checks the id and the fields, which must not change.

        That saves two calls to the database, and a condition in the commit.
        """
        self._check_active()
        self._ops.append(("insert", self._handle(collection), id, fields, None, None))
        self._written.setdefault(collection, {})[id] = Document(id, fields)._as_version(1)

    def remove(self, collection: str, filter: Mapping[str, Any]) -> None:
        """Delete the few documents that match a filter on immutable fields, without a check."""
        for each in self._db.collection(collection).find(filter, fields=[]):
            self.discard(collection, each.id)

    def discard(self, collection: str, id: str) -> bool:
        """Delete a document without reading it. Return False if this step has already done so."""
        if self._has_deleted(collection, id):
            return False
        self._delete(collection, id)
        return True


class DirectStep(Step, DirectTransaction):
    """A step whose reads, writes and commit run in the core. It is created without __init__."""

    _rereads_left = 4  # a larger step gains little, and may have read only parts of its documents

    def remember(self, collection: str, document: Document) -> None:
        """Read the document again, because the core commits only reads that it has recorded."""
        if self._rereads_left:
            self._rereads_left -= 1
            read = self.get(collection, document.id)
            if read is not None and read._stamp == document._stamp:
                return
        super().remember(collection, document)


def begin_step(db: VelocityDB) -> Step:
    """Begin a step on a database that is not a cluster node."""
    return begin_transaction(DirectStep, db, db._transaction_engine, db._handles) or Step(db)
