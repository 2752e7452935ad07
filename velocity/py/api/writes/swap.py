"""The comparison of compare_and_swap, for transactions and for backends without their own."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.arguments import as_object
from velocity._core.document import Document, revision_parts
from velocity._core.engine import CASResult, cas_result_of
from velocity._core.errors import SchemaError
from velocity._core.foreign import Default, plain
from velocity.py.api.backend import OpKind
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.values.equality import copied, fields_match, is_object
from velocity.py.values.ordering import is_integer

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.records.results import CASRequest


def checked_object(what: str, fields: Any, default: Default | None) -> Mapping[str, Any]:
    """Return the argument as a mapping of storable values. For a Document, these are its current
    `fields`, or its fields as they were read if `what` is "expected"."""
    if isinstance(fields, Document):
        fields = fields.to_dict() if what == "expected" else fields.fields
    known: Mapping[str, Any] = plain(fields, default)
    if not is_object(known):
        raise SchemaError(f"{what} must be a dict, got {type(fields).__name__}")
    return known


class Swap:
    """The checked arguments of one compare_and_swap."""

    def __init__(
        self,
        collection: Collection,
        expected: Any,
        value: Any,
        expected_version: Any,
        expected_revision: str | None,
        replace: bool,
    ) -> None:
        default = collection._backend.default
        self.value, self._replace = checked_object("value", value, default), replace
        self.expected = None if expected is None else checked_object("expected", expected, default)
        collection._checked(self.expected, SchemaError)
        self.version = plain(expected_version)
        if self.version is not None and not is_integer(self.version):
            kind = type(self.version).__name__
            raise SchemaError(f"expected_version must be an integer, got {kind}")
        self.revision = expected_revision
        if expected_revision is not None:
            revision_parts(expected_revision)  # validates it

    def holds(self, document: Document | None) -> bool:
        """Whether the document is as expected."""
        if self.expected is None and not self.version and self.revision is None:
            return document is None
        if document is None or self.version not in (None, document.version):
            return False
        if self.revision is not None and self.revision != document.revision:
            return False
        return fields_match(document, self.expected or {})

    def write(self, document: Document | None) -> tuple[OpKind, dict[str, Any]]:
        """Return the kind of the write and the complete new fields."""
        if document is None or self._replace:
            return "put" if document is None else "replace", dict(self.value)
        return "rewrite", {**copied(document.to_dict()), **self.value}


def checked_swap(collection: Collection, request: CASRequest) -> Swap:
    """Check the arguments of Collection.compare_and_swap as the core does: all of them, even if
    nothing will be written."""
    id, value, expected, ttl = request.key, request.value, request.expected, request.ttl
    backend = collection._backend
    if value is None:
        raise SchemaError("compare_and_swap requires value, the fields to write on a match")
    value = as_object("value", value, backend.default)
    expected = None if expected is None else as_object("expected", expected, backend.default)
    version, revision = request.expected_version, request.expected_revision
    swap = Swap(collection, expected, value, version, revision, request.replace)
    if swap.version is not None and not 0 <= swap.version < 2**64:
        raise SchemaError(
            "expected_version must be between 0 (the document must not exist) and 2**64-1, "
            f"got {swap.version}"
        )
    validate_ops(
        backend,
        ("put", collection, id, swap.value, ttl, None),
        ("put", collection, id, swap.expected or {}, None, None),
    )
    return swap


def swap_result(success: bool, document: Document | None) -> CASResult:
    """Return the result of a swap, given the document after it."""
    if document is None:
        return cas_result_of(success, 0, None)
    fields = copied(document.to_dict())
    return cas_result_of(success, document.version, fields, document._revision_stamp)
