"""`batch` and `transact`: operations on any collections, applied atomically."""

from __future__ import annotations

import math
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import fields, replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document, revision_parts
from velocity._core.engine import EditDeclinedError
from velocity._core.errors import (
    ConflictError,
    DuplicateKeyError,
    NotFoundError,
    QueryError,
    SchemaError,
    VelocityError,
)
from velocity._core.foreign import Default, plain
from velocity._core.limits import checked as interruptible
from velocity._core.limits import checked_copy
from velocity._core.suggestions import similar
from velocity.py.api.backend import IF_PRESENT, Op, OpKind
from velocity.py.api.collection import Collection
from velocity.py.api.transactions.overlay import Page
from velocity.py.api.transactions.transaction import Transaction
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.filtered_writes import EDIT_FAILURES
from velocity.py.language.arguments import has_operators
from velocity.py.language.id_field import ID
from velocity.py.language.updates import Change, read_update
from velocity.py.language.upsert import equalities, new_document
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare, TransactResult
from velocity.py.values.clock import is_applying
from velocity.py.values.equality import fields_match, is_object
from velocity.py.values.ids import new_id

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB


WRITES: tuple[OpKind, ...] = ("insert", "put", "update", "replace", "delete")
_OP_KINDS: dict[str, OpKind] = {kind: kind for kind in WRITES}
BRANCH_KINDS = (*WRITES, "get")
_KEYS = [field.name for field in fields(Compare)]  # of a comparison that is a dict


class BatchTransaction(Transaction):
    """A transaction that tolerates the removal of documents that it found only through filters.

    They may expire or be evicted before the commit. That is not a conflict: their writes are
    skipped and not counted.

    Args:
        defers: Whether the writes of matches that no later operation reads are left to the commit
            to compute and validate. That is much faster, but an error lacks its position.

    Attributes:
        has_deferred: Whether the commit has such writes.
    """

    _search_check = "unwritten"

    def __init__(self, db: VelocityDB, defers: bool = False) -> None:
        super().__init__(db)
        self._defers, self.has_deferred = defers, False
        self._matched: dict[tuple[str, str], int] = {}  # the timestamps of those documents
        self._writes_of: dict[int, slice] = {}  # by the position of an operation with a filter

    def _handle(self, name: str) -> Collection:
        return self._db._handle(name)  # the backend has accepted the batch's collections

    def _record_find(self, *_: Any) -> None:
        """The writes check the matches, and `write_matches` that there are no others."""

    def require(self, collection: str, id: str) -> None:
        """Make the commit depend on a document that an operation addresses by id."""
        self._matched.pop((collection, id), None)

    def write_matches(self, op: BatchOperation, position: int, read: Container[str] | None) -> int:
        """Write the matches of the operation at `position`, and return their number. `read` has
        the ids that later operations may read, or is None for all."""
        name, first = op.collection, len(self._ops)
        found = self._find(name, op.filter, limit=op.limit).documents
        if len({each.id for each in found}) < len(found):  # it has moved within an index
            raise ConflictError(f"a matching document in {name!r} was modified concurrently")
        change = _change_of(self, op) if op.kind == "update" else None
        required = _required(op, found, self._handle(name))
        write = self._deferred_write(op, change) if self._defers and read is not None else None
        for document in interruptible(found):
            if (name, document.id) not in self._read:
                if write is not None and document.id not in (read or ()):
                    write(document, document.id in required)
                    continue
                self._record_read(name, document)
                self._matched[name, document.id] = document._stamp
            if change is not None:
                self._change(name, document.id, change, op.ttl)
            elif op.kind == "replace":
                self.replace(name, document.id, op.fields, ttl=op.ttl)
            else:
                self.delete(name, document.id)
        for id in required:
            self.require(name, id)
        self._writes_of[position] = slice(first, len(self._ops))
        if len(found) != op.limit:  # otherwise a new match changes nothing
            filter = self._handle(name)._plain_filter(op.filter)
            written = len(self._written.get(name, ()))
            self._searched[name].add_find(filter, Page(None, None, 0), written)
        return len(found)

    def _deferred_write(
        self, op: BatchOperation, change: Change | None
    ) -> Callable[[Document, bool], None]:
        """Return a function that buffers the write of a match, without its result."""
        handle, kind = self._handle(op.collection), _OP_KINDS[op.kind]
        fields = None if kind == "delete" else plain(op.fields)
        if kind == "update" and (isinstance(fields, (list, tuple)) or has_operators(fields)):
            program = handle._edit_program(fields) if op.array_filters is None else None
            kind, fields = "rewrite" if program is None else "edit", program
        written, optional = self._written.setdefault(op.collection, {}), IF_PRESENT[kind]
        self.has_deferred = True

        def write(document: Document, is_required: bool) -> None:
            id, new = document.id, fields
            if kind == "rewrite" and change is not None:
                new = change.apply(document.to_dict(), id)
            how = kind if is_required else optional
            self._ops.append((how, handle, id, new, op.ttl, document._stamp))
            written[id] = None  # no operation reads it

        return write

    def commit_results(self, results: list[Any]) -> list[Any]:
        """Commit, and return the operations' results without counting skipped documents."""
        for writes in self._writes_of.values() if self._matched else ():
            for at in range(writes.start, writes.stop):
                kind, handle, id, fields, ttl, _ = self._ops[at]
                if stamp := self._matched.get((handle.name, id or "")):
                    self._ops[at] = IF_PRESENT[kind], handle, id, fields, ttl, stamp
        for key in self._matched:
            del self._read[key]  # its writes check the timestamp
        written = self._commit()
        for position, writes in self._writes_of.items():
            results[position] -= written[writes].count(0)
        return results


def _required(op: BatchOperation, found: list[Document], collection: Collection) -> set[str]:
    """Return the ids of the matches whose removal is a conflict. A result of 0 must mean that
    nothing matches, and a deleted match must not take the place of another within the limit."""
    is_full = len(found) == op.limit
    if not found or not (is_full or op.upsert):
        return set()
    lasting = found if is_full and not collection._evicts else []
    return {max(found, key=_lifetime).id, *(each.id for each in lasting if each.expires is None)}


def checked(
    operations: Iterable[BatchOperation], kinds: tuple[str, ...], db: VelocityDB | None
) -> list[BatchOperation]:
    """Validate the operations and return them as a list. Errors give the position, from 0.

    The `default` of `db` is applied here and not by each attempt: it may consume an iterator.
    """
    if not isinstance(operations, Iterable):
        kind = type(operations).__name__
        raise QueryError(f"operations must be an iterable of BatchOperation, got {kind}")
    result, default = checked_copy(operations), None if db is None else db._opened.default
    for position, operation in enumerate(interruptible(result)):
        try:
            if default is not None and isinstance(operation, BatchOperation):
                result[position] = operation = _converted(operation, default)
            _check(operation, kinds)
        except VelocityError as error:
            raise error.amend(position=position) from None
    return result


def _converted(op: BatchOperation, default: Default) -> BatchOperation:
    fields = op.fields.fields if isinstance(op.fields, Document) else op.fields
    given = fields, op.filter, op.array_filters
    if (made := plain(given, default)) is given:
        return op
    return replace(op, fields=made[0], filter=made[1], array_filters=made[2])


def _check(operation: BatchOperation, kinds: tuple[str, ...]) -> None:
    if not isinstance(operation, BatchOperation):
        raise QueryError(f"expected a BatchOperation, got {type(operation).__name__}")
    kind = operation.kind
    if kind not in kinds:
        raise QueryError(
            f"kind must be one of {', '.join(map(repr, kinds))}, got {kind!r:.80}",
            suggestions=similar(kind, kinds),
        )
    if not isinstance(operation.collection, str):
        raise QueryError(f"collection must be a string, got {operation.collection!r:.80}")
    if operation.filter is not None:
        _check_filter(operation)
    elif not isinstance(operation.id, str):
        raise SchemaError(f"id must be a string, got {operation.id!r:.80}")
    elif operation.limit is not None or operation.upsert:
        raise QueryError("limit and upsert require a filter")
    if operation.array_filters is not None and kind != "update":
        raise QueryError(f"{kind} does not accept array_filters")
    if kind == "update" and isinstance(operation.fields, (list, tuple)):
        return
    if kind in ("delete", "get"):
        if operation.fields is not None or operation.ttl is not None:
            raise QueryError(f"{kind} does not accept fields or ttl")
    elif not is_object(operation.fields) and not is_object(plain(operation.fields)):
        raise SchemaError(f"fields must be a dict, got {type(operation.fields).__name__}")


def _check_filter(operation: BatchOperation) -> None:
    if operation.kind not in ("update", "replace", "delete"):
        raise QueryError(f"{operation.kind} does not accept a filter. Pass an id instead")
    if operation.id is not None:
        raise QueryError(f"{operation.kind} accepts an id or a filter, not both")
    if operation.upsert and operation.kind == "delete":
        raise QueryError("delete does not accept upsert")


def apply_batch(db: VelocityDB, operations: Iterable[BatchOperation]) -> list[int]:
    """Apply all operations and return the version of each. A delete yields 1 if the document
    existed, else 0; an operation with a filter yields the number of documents.
    """
    batch = checked(operations, WRITES, db)
    if not any(op.reads for op in batch):
        return apply_plain(db, batch, [])
    with suppress(*EDIT_FAILURES, NotFoundError, DuplicateKeyError):
        return db._backend.apply([_without_reading(db, op) for op in interruptible(batch)])

    def run(transaction: BatchTransaction) -> list[int]:
        return transaction.commit_results([int(each) for each in perform(transaction, batch)])

    return _committed(db, "batch", batch, run)


def _without_reading(db: VelocityDB, op: BatchOperation) -> Op:
    """Convert an operation to one that the core applies. Raises EditDeclinedError."""
    collection = db._handle(op.collection)
    if not op.reads:
        return _OP_KINDS[op.kind], collection, op.id, op.fields, op.ttl, None
    is_by_id = op.filter is None and op.array_filters is None
    if not is_by_id or (program := collection._edit_program(op.fields)) is None:
        raise EditDeclinedError
    return "edit", collection, op.id, program, op.ttl, None


def apply_plain(db: VelocityDB, batch: list[BatchOperation], checks: list[Op]) -> list[int]:
    """Apply operations that read nothing. Raises ConflictError unless the checks hold."""
    position = 0

    def ops() -> Iterator[Op]:
        nonlocal position
        for op in interruptible(batch):
            collection = db._handle(op.collection)
            yield _OP_KINDS[op.kind], collection, op.id, op.fields, op.ttl, None
            position += 1

    try:
        return db._backend.apply(chain(checks, ops()))[len(checks) :]
    except (NotFoundError, DuplicateKeyError) as error:
        if position < len(batch):
            raise error.amend(position=position) from None
        perform(BatchTransaction(db), batch)  # raises the same error, with its position
        raise  # the cause has since disappeared
    except (SchemaError, QueryError) as error:
        raise error.amend(position=position) from None


def _attempts(db: VelocityDB, call: str, items: Iterable[BatchOperation | Compare]) -> Attempts:
    def collections() -> list[Collection]:
        handles = []
        for name in {each.collection for each in items}:
            with suppress(NotFoundError, SchemaError):  # its branch may not be taken
                handles.append(db._handle(name))
        return handles

    return Attempts(call, collections)


def _committed[T](
    db: VelocityDB,
    call: str,
    items: Iterable[BatchOperation | Compare],
    run: Callable[[BatchTransaction], T],
) -> T:
    """Call `run` with new transactions until it has committed one. `items` name its collections."""
    defers = not is_applying()  # every node must get the same results from an entry
    with _attempts(db, call, items) as attempts:
        while attempts.begin():
            transaction = BatchTransaction(db, defers)
            try:
                return run(transaction)
            except ConflictError:
                pass
            except EDIT_FAILURES:
                if not transaction.has_deferred:
                    raise
                defers = False


def perform(transaction: BatchTransaction, operations: list[BatchOperation]) -> list[Any]:
    """Run operations in a transaction and return their results."""
    last_filters = {op.collection: at for at, op in enumerate(operations) if op.filter is not None}
    ids = {op.id for op in operations if op.id is not None} if last_filters else set()
    results = []
    for position, op in enumerate(interruptible(operations)):
        try:
            if op.filter is None:
                results.append(_perform_by_id(transaction, op))
            else:
                is_last = position == last_filters[op.collection]
                count = transaction.write_matches(op, position, ids if is_last else None)
                results.append(_upsert(transaction, op) if op.upsert and not count else count)
        except VelocityError as error:
            raise error.amend(position=position) from None
    return results


def _perform_by_id(transaction: BatchTransaction, op: BatchOperation) -> Any:
    id = op.id or ""
    transaction.require(op.collection, id)
    if op.kind == "get":
        return transaction.get(op.collection, id)
    if op.kind == "delete":
        return transaction.delete(op.collection, id)
    if op.kind == "update":
        return transaction._change(op.collection, id, _change_of(transaction, op), op.ttl)
    write = getattr(transaction, op.kind)
    return write(op.collection, id, op.fields, ttl=op.ttl)


def _lifetime(document: Document) -> float:
    return math.inf if document.expires is None else document.expires.timestamp()


def _change_of(transaction: BatchTransaction, op: BatchOperation) -> Change:
    given = plain((op.fields, op.filter, op.array_filters))
    return read_update(*transaction._handle(op.collection)._checked(given, SchemaError))


def _upsert(transaction: BatchTransaction, op: BatchOperation) -> int:
    filter = plain(op.filter or {})
    if op.kind == "update":
        new = new_document(filter, _change_of(transaction, op))
        id, fields = new.id, new.fields
    else:
        id, fields = equalities(filter).get(ID) or new_id(), op.fields
    transaction.insert(op.collection, id, fields, ttl=op.ttl)
    transaction.require(op.collection, id)
    return 1


# --- transact: conditions and two branches, like etcd's Txn ---


def transact(
    db: VelocityDB,
    compare: Iterable[Compare | Mapping[str, Any]],
    then: Iterable[BatchOperation],
    otherwise: Iterable[BatchOperation],
) -> TransactResult:
    """Run `then` when every comparison holds, else `otherwise`. Retries after a conflict."""
    if not isinstance(compare, Iterable):
        raise QueryError(f"compare must be an iterable, got {type(compare).__name__}")
    conditions = [checked_condition(item, at, db) for at, item in enumerate(interruptible(compare))]
    branches = checked(otherwise, BRANCH_KINDS, db), checked(then, BRANCH_KINDS, db)
    items: list[BatchOperation | Compare] = checked_copy(chain(conditions, *branches))
    for op in chain(*branches):
        if op.reads:
            return _committed(db, "transact", items, partial(_transact_in, conditions, branches))
    with _attempts(db, "transact", items) as attempts:
        while attempts.begin():
            succeeded = True
            checks: list[Op] = []
            for condition in conditions:  # no short circuit: the commit checks every condition
                collection = db._handle(condition.collection)
                document: Document | None = collection.get(condition.id)
                stamp = 0 if document is None else document._stamp
                checks.append(("check", collection, condition.id, None, None, stamp))
                succeeded = _holds(collection, document, condition) and succeeded
            branch = branches[succeeded]
            try:
                versions = apply_plain(db, branch, checks)
            except ConflictError:
                continue
            results = [bool(v) if op.kind == "delete" else v for op, v in zip(branch, versions)]
            return TransactResult(succeeded, results)


def _transact_in(
    conditions: list[Compare],
    branches: tuple[list[BatchOperation], ...],
    transaction: BatchTransaction,
) -> TransactResult:
    """Implement `transact` as a transaction, for branches that read documents."""
    held = [
        _holds(transaction._handle(c.collection), transaction.get(c.collection, c.id), c)
        for c in conditions
    ]
    results = perform(transaction, branches[all(held)])
    return TransactResult(all(held), transaction.commit_results(results))


def checked_condition(
    item: Compare | Mapping[str, Any], position: int, db: VelocityDB | None
) -> Compare:
    where = f"compare {position}"
    if not isinstance(item, Compare) and isinstance(item, Mapping):
        item = _compare_of(item, where)
    if not isinstance(item, Compare):
        raise QueryError(f"{where}: expected a Compare or a dict, got {type(item).__name__}")
    for name, value in (("collection", item.collection), ("id", item.id)):
        if not isinstance(value, str):
            raise QueryError(f"{where}: {name} must be a string, got {type(value).__name__}")
    _check_expectations(item, where)
    fields, default = item.fields, None if db is None else db._opened.default
    item = replace(item, fields=plain(fields, default), version=plain(item.version))
    if isinstance(item.version, bool) or not isinstance(item.version, (int, type(None))):
        raise QueryError(f"{where}: version must be an integer, got {item.version!r:.80}")
    if not isinstance(item.exists, (bool, type(None))):
        raise QueryError(f"{where}: exists must be a boolean, got {item.exists!r:.80}")
    return item


def _compare_of(item: Mapping[str, Any], where: str) -> Compare:
    """Convert a condition that is written as a dict."""
    unknown = [name for name in item if name not in _KEYS]
    if unknown:
        raise QueryError(
            f"{where}: unknown key {unknown[0]!r:.80}, expected one of {', '.join(_KEYS)}",
            suggestions=similar(unknown[0], _KEYS),
        )
    missing = [name for name in ("collection", "id") if name not in item]
    if missing:
        raise QueryError(f"{where}: the key {missing[0]!r} is missing")
    return Compare(**item)


def _check_expectations(item: Compare, where: str) -> None:
    """Check that a condition expects something, and that its revision and fields are valid."""
    if item.expected_revision is not None:
        try:
            revision_parts(item.expected_revision)
        except SchemaError as error:
            raise QueryError(f"{where}: {error}") from None
    elif item.fields is None and item.version is None and item.exists is None:
        raise QueryError(
            f"{where}: at least one of fields, version, exists and expected_revision is required"
        )
    if item.fields is not None and not is_object(item.fields):
        raise QueryError(f"{where}: fields must be a dict, got {type(item.fields).__name__}")


def _holds(collection: Collection, document: Document | None, condition: Compare) -> bool:
    if condition.exists is not None and condition.exists != (document is not None):
        return False
    if condition.version is not None:
        if condition.version != (0 if document is None else document.version):
            return False
    if condition.expected_revision is not None:
        if document is None or condition.expected_revision != document.revision:
            return False
    if condition.fields is None:
        return True
    expected = collection._checked(condition.fields, SchemaError)
    return document is not None and fields_match(document, expected)
