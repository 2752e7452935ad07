"""transact: conditions and two branches of operations, applied atomically, like etcd's Txn."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import fields, replace
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, QueryError
from velocity._core.foreign import Default, plain
from velocity._core.suggestions import similar
from velocity.py.api.backend import Op
from velocity.py.api.batch import WRITES, BatchTransaction, apply_plain, checked, perform
from velocity.py.records.operation import BatchOperation
from velocity.py.records.results import Compare, TransactResult
from velocity.py.values.equality import fields_match, is_object

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB

_KINDS = (*WRITES, "get")
_NAMES = [field.name for field in fields(Compare)]


def transact(
    db: VelocityDB,
    compare: Iterable[Compare | Mapping[str, Any]],
    then: Iterable[BatchOperation],
    otherwise: Iterable[BatchOperation],
) -> TransactResult:
    """Run `then` when every comparison holds, else `otherwise`. Retries after a conflict."""
    if not isinstance(compare, Iterable):
        raise QueryError(f"compare must be an iterable, got {type(compare).__name__}")
    default = db._opened.default
    conditions = [checked_condition(item, at, default) for at, item in enumerate(compare)]
    branches = checked(otherwise, _KINDS, default), checked(then, _KINDS, default)
    for op in branches[0] + branches[1]:
        if op.reads:
            return _transact_reading(db, conditions, branches)
    while True:
        succeeded = True
        checks: list[Op] = []
        for condition in conditions:  # no short circuit: the commit checks every condition
            collection = db._handle(condition.collection)
            document: Document | None = collection.get(condition.id)
            stamp = 0 if document is None else document._stamp
            checks.append(("check", collection, condition.id, None, None, stamp))
            succeeded = _holds(document, condition) and succeeded
        branch = branches[succeeded]
        try:
            versions = apply_plain(db, branch, checks)
        except ConflictError:
            continue
        results = [bool(v) if op.kind == "delete" else v for op, v in zip(branch, versions)]
        return TransactResult(succeeded, results)


def _transact_reading(
    db: VelocityDB, conditions: list[Compare], branches: tuple[list[BatchOperation], ...]
) -> TransactResult:
    """Implement `transact` as a transaction, for branches that read documents."""
    while True:
        transaction = BatchTransaction(db)
        held = [_holds(transaction.get(c.collection, c.id), c) for c in conditions]
        results = perform(transaction, branches[all(held)])
        try:
            return TransactResult(all(held), transaction.commit_results(results))
        except ConflictError:
            continue


def checked_condition(
    item: Compare | Mapping[str, Any], position: int, default: Default | None
) -> Compare:
    where = f"compare {position}"
    if not isinstance(item, Compare) and isinstance(item, Mapping):
        unknown = [name for name in item if name not in _NAMES]
        if unknown:
            raise QueryError(
                f"{where}: unknown key {unknown[0]!r:.80}, expected one of {', '.join(_NAMES)}",
                suggestions=similar(unknown[0], _NAMES),
            )
        missing = [name for name in ("collection", "id") if name not in item]
        if missing:
            raise QueryError(f"{where}: the key {missing[0]!r} is missing")
        item = Compare(**item)
    if not isinstance(item, Compare):
        raise QueryError(f"{where}: expected a Compare or a dict, got {type(item).__name__}")
    for name, value in (("collection", item.collection), ("id", item.id)):
        if not isinstance(value, str):
            raise QueryError(f"{where}: {name} must be a string, got {type(value).__name__}")
    if item.fields is None and item.version is None and item.exists is None:
        raise QueryError(f"{where}: at least one of fields, version and exists is required")
    if item.fields is not None and not is_object(item.fields):
        raise QueryError(f"{where}: fields must be a dict, got {type(item.fields).__name__}")
    item = replace(item, fields=plain(item.fields, default), version=plain(item.version))
    if isinstance(item.version, bool) or not isinstance(item.version, (int, type(None))):
        raise QueryError(f"{where}: version must be an integer, got {item.version!r:.80}")
    if not isinstance(item.exists, (bool, type(None))):
        raise QueryError(f"{where}: exists must be a boolean, got {item.exists!r:.80}")
    return item


def _holds(document: Document | None, condition: Compare) -> bool:
    if condition.exists is not None and condition.exists != (document is not None):
        return False
    if condition.version is not None:
        if condition.version != (0 if document is None else document.version):
            return False
    if condition.fields is None:
        return True
    return document is not None and fields_match(document, condition.fields)
