"""Makes an update store the validated instances of its results.

Most updates are proven to do so field by field (harmless.py), and run as untyped ones do. For any
other, the general paths of filtered_writes.py get a `ValidatedUpdate`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import MISSING
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, ConflictError, SchemaError
from velocity._core.foreign import TimeToLive
from velocity._core.instances import INVALID
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.filtered_writes import APPLICATION_LEASE, CompiledUpdate, Filter, Write
from velocity.py.language.updates import Change
from velocity.py.schema.binding import Binding
from velocity.py.schema.field_rules import rule_of
from velocity.py.schema.validated import Declarations, ValidatedWrite
from velocity.py.values.equality import values_equal

# Gets a document and its fields after an update, and returns the fields to store.
Validate = Callable[[Document, Mapping[str, Any]], Mapping[str, Any]]
Create = Callable[[Change], Document]  # builds the document that an upsert inserts


def validate_result(
    binding: Binding[Any],
    collection: str,
    declared: Declarations,
    is_validated: bool,
    old: Document,
    fields: Mapping[str, Any],
) -> Mapping[str, Any]:
    """A `Validate`, which raises SchemaError if the new fields are unreadable.

    `is_validated` says whether the update is an instance of the model.
    """
    try:
        write = ValidatedWrite(binding, declared, old.id, dict(fields), old.version + 1)
        return write.of_update(old, is_validated)
    except INVALID as cause:
        if _is_repair(binding, old, fields):
            return fields
        error = binding._invalid(collection, old.id, cause)
        problem = f"after this update, {error.problem}"
        raise error.amend(problem=problem, effect=NOTHING_CHANGED) from cause


def _is_repair(binding: Binding[Any], old: Document, fields: Mapping[str, Any]) -> bool:
    """Whether a document was already unreadable, and gets no value that its field rejects."""
    with suppress(SchemaError):
        binding.instance("", old)
        return False
    return all(
        rule.accepts(fields[name]) if name in fields else rule.default is not MISSING
        for name, rule in rule_of(binding.model).fields.items()
        if rule.read and fields.get(name, MISSING) != old.get(name, MISSING)
    )


class ValidatedUpdate(CompiledUpdate):
    """An update whose results are validated in this process before they are written.

    Attributes:
        create: Builds the document of an upsert.
        check: Gets the document before and after the update, and may raise to prevent the write.
        needs_revision: Whether the written documents must be returned with their revisions.
        has_corrected: Whether validation has changed a result.
    """

    __slots__ = ("_validate", "check", "create", "has_corrected", "needs_revision")

    lease = APPLICATION_LEASE
    is_validated = True

    def __init__(
        self,
        validate: Validate,
        collection: Collection,
        update: Any,
        filter: Filter | None,
        array_filters: Any,
    ) -> None:
        super().__init__(collection, update, filter, array_filters)
        self._validate = validate
        self.create: Create | None = None
        self.check: Callable[[Document | None, Document], object] = lambda old, new: None
        self.needs_revision = False
        self.has_corrected = False

    def new_document(self, filter: Filter) -> Document:
        assert self.create is not None
        new = self.create(self.change())
        self.check(None, new._as_version(1))
        return new

    def write_of(self, document: Document) -> Write:
        kind, changed = super().write_of(document)
        fields = {**document.to_dict(), **changed} if kind == "update" else changed
        validated = self._validate(document, fields)
        if values_equal(validated, fields):
            return kind, changed
        self.has_corrected = True
        return "rewrite", validated

    def apply(self, document: Document, ttl: TimeToLive | None) -> Document | None:
        kind, changed = self.write_of(document)
        fields = {**document.to_dict(), **changed} if kind == "update" else changed
        new = Document(document.id, fields)._as_version(document.version + 1)
        self.check(document, new)
        if self.needs_revision:
            return self._collection._rewrite(document, fields, ttl)
        write: Op = kind, self._collection, document.id, changed, ttl, document._stamp
        with suppress(ConflictError):  # `_rewrite` would read the document again from a server
            self._collection._backend.apply([write])
            return new
        return None
