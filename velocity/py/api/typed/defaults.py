"""Stores the defaults that reads give to missing fields: all of them, or those of an update."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import MISSING
from functools import partial
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import ConflictError, QueryError, SchemaError, VelocityError
from velocity._core.limits import checked
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.writes.attempts import Attempts
from velocity.py.api.writes.batched_writes import all_ids, next_batch, report_progress
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE
from velocity.py.language.updates import Change
from velocity.py.records.enums import Consistency
from velocity.py.schema.binding import Binding
from velocity.py.schema.field_rules import COMPUTED, FieldRule, rule_of
from velocity.py.schema.model_fields import declared_fields
from velocity.py.schema.places import Place
from velocity.py.schema.validated import Declarations
from velocity.py.values.equality import values_equal

Complete = Callable[[Document], Any]  # returns a document's fields with all defaults


def started(complete: Complete, paths: Sequence[str], old: Document) -> Document:
    """Return a document with its defaults at these paths, or itself if it lacks none of them."""
    if not paths:
        return old
    stored = fields = old.to_dict()
    if missing := [names for path in paths if lacks(stored, names := path.split("."))]:
        with suppress(SchemaError):  # no read returns a value for it
            whole = complete(old)
            for names in missing:
                fields = _with_default(fields, whole, names)
    return (
        old if values_equal(fields, stored) else Document(old.id, fields)._as_version(old.version)
    )


def lacks(value: Any, names: Sequence[str]) -> bool:
    """Whether an object on a path lacks its field. A list stands for all its elements."""
    if type(value) is list:
        return any(lacks(each, _in_elements(names)) for each in value)
    if type(value) is not dict or not names:
        return False
    return names[0] not in value or lacks(value[names[0]], names[1:])


def _in_elements(names: Sequence[str]) -> Sequence[str]:
    return names[1:] if names and (names[0].isdigit() or names[0].startswith("$")) else names


def _with_default(value: Any, whole: Any, names: Sequence[str]) -> Any:
    if not lacks(value, names):
        return value
    if type(value) is list:
        return [
            _with_default(*pair, _in_elements(names)) for pair in zip(value, whole, strict=True)
        ]
    if (default := whole.get(name := names[0])) is None:
        return value
    made = _with_default(value[name], default, names[1:]) if name in value else default
    return value | {name: made}


class Inserting:
    """The `Change` of an upsert that inserts. It starts from the defaults at some paths."""

    def __init__(
        self, change: Change, binding: Binding[Any], declared: Declarations, paths: list[str]
    ) -> None:
        self.new_id = change.new_id
        self._change, self._binding, self._declared, self._paths = change, binding, declared, paths

    def apply(
        self, fields: Mapping[str, Any], id: str | None = None, inserting: bool = False
    ) -> dict[str, Any]:
        rule, root = rule_of(self._binding.hint), self._binding.root
        fields = self._binding.with_schema_defaults(fields, self._declared)
        for path in self._paths:
            fields = _with_declared(rule, root, fields, path.split("."))
        return self._change.apply(fields, id, inserting)


def _with_declared(parent: FieldRule, place: Place, value: Any, names: Sequence[str]) -> Any:
    """Like `_with_default`, for a document that cannot be read yet, because it is incomplete."""
    if not names or type(value) is not dict or (rule := parent.fields.get(names[0])) is None:
        return value
    name, inner = place.child(names[0])
    if name not in value:
        default = rule.default
        if default is COMPUTED:
            fields = declared_fields(parent.kind)
            factory = next(each.factory for each in fields if place.child(each.name)[0] == name)
            try:
                default = factory()
            except TypeError as error:
                raise SchemaError(
                    f"the default of {name!r} depends on other fields, so an upsert cannot start "
                    "from it",
                    remedy="Insert the document first",
                ) from error
        if default is None:
            return value
        value = value | {name: {} if default is MISSING else inner.encode(default)}
    return value | {name: _with_declared(rule, inner, value[name], names[1:])}


def fill_defaults(collection: Collection, complete: Complete, size: int) -> int:
    """Complete all documents in batches, and return the number of those that changed."""
    if type(size) is not int or size < 1:
        raise QueryError(f"batch_size must be a positive integer, got {size!r:.80}")
    count, is_eventual = 0, collection.consistency is Consistency.EVENTUAL
    try:
        for ids in iter(partial(next_batch, all_ids(collection), size), []):
            if not is_eventual and (written := _fill(collection, complete, ids)) is not None:
                count += written
                continue
            for id in ids:  # a single document conflicts less often
                count += _fill_one(collection, complete, id)
    except VelocityError as error:
        if count:
            report_progress(error, count)
        raise
    return count


def _fill_one(collection: Collection, complete: Complete, id: str) -> int:
    """Its condition is a filter, which eventual collections also support."""
    with Attempts("fill_defaults", [collection], lease=APPLICATION_LEASE) as attempts:
        while attempts.begin() and (old := collection.get(id)) is not None:
            if not (changes := _changes(old, complete)):
                break
            before = {n: {"$eq": old[n]} if n in old else {"$exists": False} for n in changes}
            if collection._backfill(id, before, changes):
                return 1
    return 0


def _changes(old: Document, complete: Complete) -> dict[str, Any]:
    fields = complete(old).items()
    return {
        name: new for name, new in fields if name not in old or not values_equal(old[name], new)
    }


def _fill(collection: Collection, complete: Complete, ids: list[str]) -> int | None:
    """Return the number of documents written, or None if one has changed since it was read."""
    ops: list[Op] = [
        ("update", collection, old.id, fields, None, old._stamp)
        for old in checked(collection._tentative().get_many(ids))
        if old is not None and (fields := _changes(old, complete))
    ]
    try:
        return len(collection._backend.apply(ops)) if ops else 0
    except ConflictError:
        return None
