"""Makes an update store the validated instances of its results.

Most updates are proven to do so field by field (harmless.py), and run as untyped ones do. For any
other, the general paths of filtered_writes.py get a `ValidatedUpdate`.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import MISSING
from typing import Any, cast

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, ConflictError, SchemaError
from velocity._core.foreign import TimeToLive
from velocity._core.instances import INVALID
from velocity.py.api.backend import Op
from velocity.py.api.writes.filtered_writes import APPLICATION_LEASE, CompiledUpdate, Filter, Write
from velocity.py.language.updates import Change
from velocity.py.schema.binding import Binding
from velocity.py.schema.field_rules import rule_of
from velocity.py.schema.losses import LossError
from velocity.py.schema.validated import Declarations, ValidatedWrite, require_wanted
from velocity.py.values.equality import values_equal

# Gets a document and its fields after an update, and returns the fields to store.
Validate = Callable[[Document, Mapping[str, Any]], Mapping[str, Any]]
Start = Callable[[Document], Document]  # adds the defaults that an update starts from
Create = Callable[[Change], Document]  # builds the document that an upsert inserts


def validate_result(
    binding: Binding[Any],
    collection: str,
    declared: Declarations,
    revalidates: bool,
    old: Document,
    fields: Mapping[str, Any],
) -> Mapping[str, Any]:
    """A `Validate`, which raises SchemaError if the new fields are unreadable or lose a value.

    With `revalidates`, it stores the validated values of all fields.
    """
    before = old.to_dict()
    try:
        require_wanted(binding, fields, before)
        write = ValidatedWrite(binding, declared, old.id, dict(fields), old.version + 1)
        return cast("Mapping[str, Any]", write.of_update(None if revalidates else before))
    except INVALID as cause:
        if not isinstance(cause, LossError) and _is_repair(binding, old, fields):
            return fields
        error = binding._invalid(collection, old.id, cause)
        problem = f"after this update, {error.problem}"
        raise error.amend(problem=problem, effect=NOTHING_CHANGED) from cause


def as_given(_old: Document, fields: Mapping[str, Any]) -> Mapping[str, Any]:
    """The `Validate` of a harmless update."""
    return fields


def _is_repair(binding: Binding[Any], old: Document, fields: Mapping[str, Any]) -> bool:
    """Whether a document was already unreadable, and gets no value that its field rejects."""
    with suppress(SchemaError):
        binding.instance("", old)
        return False
    return all(
        rule.accepts(fields[name]) if name in fields else rule.default is not MISSING
        for name, rule in rule_of(binding.hint).fields.items()
        if rule.read and fields.get(name, MISSING) != old.get(name, MISSING)
    )


class ValidatedUpdate(CompiledUpdate):
    """An update whose results are validated in this process before they are written.

    Attributes:
        has_corrected: Whether a result differs from that of the ordinary update.
    """

    __slots__ = ("_create", "_start", "_validate", "has_corrected")

    lease = APPLICATION_LEASE
    is_validated = True

    def __init__(
        self, validate: Validate, start: Start, *arguments: Any, create: Create | None = None
    ) -> None:
        """The arguments are those of `CompiledUpdate`. An upsert requires `create`."""
        super().__init__(*arguments)
        self._validate, self._start, self._create = validate, start, create
        self.has_corrected = False

    @property
    def is_ordinary(self) -> bool:
        """Whether the ordinary update is as good, whatever other writers do in between."""
        return self._validate is as_given and not self.has_corrected

    def new_document(self, filter: Filter) -> Document:
        assert self._create is not None
        return self._create(self.change())

    def write_of(self, document: Document) -> Write:
        started = self._start(document)
        kind, changed = super().write_of(started)
        fields = {**started.to_dict(), **changed} if kind == "update" else changed
        validated = self._validate(started, fields)
        self.has_corrected |= started is not document or not values_equal(validated, fields)
        return "rewrite", validated

    def apply(self, document: Document, ttl: TimeToLive | None) -> Document | None:
        return self._write(document, self._result(document), ttl)

    def _result(self, old: Document) -> Document:
        return Document(old.id, self.write_of(old)[1])._as_version(old.version + 1)

    def _write(self, old: Document, new: Document, ttl: TimeToLive | None) -> Document | None:
        """Unlike `_rewrite`, it does not read the document again from a server."""
        write: Op = "rewrite", self._collection, old.id, new.fields, ttl, old._stamp
        with suppress(ConflictError):
            self._collection._backend.apply([write])
            return new
        return None


class ValidatedClaim(ValidatedUpdate):
    """That of `find_one_and_update`, which must not fail to convert its result after the write.

    Args:
        convert: Builds the result, or raises.
        return_new: Whether it gets the new document instead of the old one.
        needs_revision: Whether that document must have its revision.
    """

    __slots__ = ("_convert", "_needs_revision", "_return_new")

    def __init__(
        self,
        *arguments: Any,
        create: Create,
        convert: Callable[[Document], object],
        return_new: bool,
        needs_revision: bool,
    ) -> None:
        super().__init__(*arguments, create=create)
        self._convert, self._return_new = convert, return_new
        self._needs_revision = needs_revision

    def new_document(self, filter: Filter) -> Document:
        new = super().new_document(filter)
        if self._return_new:
            self._convert(new._as_version(1))
        return new

    def apply(self, document: Document, ttl: TimeToLive | None) -> Document | None:
        new = self._result(document)
        self._convert(new if self._return_new else document)
        if self._return_new and self._needs_revision:
            return self._collection._rewrite(document, new.fields, ttl)
        return self._write(document, new, ttl)
