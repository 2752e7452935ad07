"""Keeps updates from making a document unreadable, or its computed fields out of date.

Most updates are proven harmless field by field, and run as untyped ones do. Any other is computed
and validated before it is written (validated_writes.py).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import MISSING
from datetime import datetime, timezone
from decimal import Decimal
from functools import lru_cache
from typing import Any

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, SchemaError
from velocity._core.usage import warn_application
from velocity.py.api.filtered_writes import CompiledUpdate, Write
from velocity.py.schema.binding import Binding
from velocity.py.schema.computed import corrections
from velocity.py.schema.field_rules import FieldRule, rule_of
from velocity.py.values.equality import copied

# Gets a document and its new fields, and returns those that computed values change in addition.
Validate = Callable[[Document, Mapping[str, Any]], dict[str, Any]]


def is_harmless(root: FieldRule, update: Any) -> bool:
    """Whether a stored update leaves every valid document valid, or is itself invalid."""
    if type(update) is not dict:
        return not isinstance(update, list)
    if root.is_recomputed:
        return False
    fields = root.fields
    for name, value in update.items():
        if name in fields:
            if not fields[name].accepts(value):
                return False
        elif type(value) is not dict or not str(name).startswith("$"):
            if not _ignores_extras(root):
                return False
        elif name != "$setOnInsert":  # an upsert validates its document
            for path, operand in value.items():
                if not _is_harmless(name, _target(root, str(path)), operand):
                    return False
    return True


def _ignores_extras(rule: FieldRule) -> bool:
    if rule.kind is Any:
        return rule.is_plain and not rule.is_union
    return not rule.forbids_extras and any(each.read for each in rule.fields.values())


@lru_cache(maxsize=4096)
def _target(root: FieldRule, path: str) -> FieldRule | bool:
    """Return the rule that decides on a change of a path, or else whether it is harmless."""
    last = root
    for parent, name, rule in root.walk(path):
        is_list = parent.item is not None and parent.kind is not dict
        if parent is not last or (is_list and name.isdigit()):  # which may pad a list with None
            return False
        if parent.default is not MISSING:  # the update may create it
            if any(each.default is MISSING for each in parent.fields.values()):
                return False
        if rule is None:
            return _ignores_extras(parent)
        last = rule
    return last


def _is_harmless(operator: str, rule: FieldRule | bool, operand: Any) -> bool:
    if isinstance(rule, bool):
        return rule and operator != "$rename"
    if operator in ("$set", "$min", "$max"):
        return rule.accepts(operand)
    if operator == "$unset":
        return rule.read is not None and rule.default is not MISSING
    if not rule.is_plain:
        return False
    if operator in ("$inc", "$mul"):
        return rule.kind in (int, float, Decimal) and rule.accepts(operand)
    if operator == "$currentDate":
        return operand is True and rule.accepts(datetime.now(timezone.utc))
    if operator in ("$push", "$addToSet"):
        is_many = isinstance(operand, dict) and "$each" in operand
        return rule.item is not None and rule.accepts(operand["$each"] if is_many else [operand])
    return operator in ("$pull", "$pullAll", "$pop") and rule.item is not None


def validate_result(
    binding: Binding[Any], collection: str, old: Document, fields: Mapping[str, Any]
) -> dict[str, Any]:
    """A `Validate`, which raises SchemaError if the new fields are unreadable."""
    try:
        own = copied(fields)  # reading may modify them
        instance = binding.read(collection, old.id, old.version + 1, own)
    except SchemaError as error:
        if not _is_repair(binding, old, fields):
            error.amend(problem=f"after this update, {error.problem}", effect=NOTHING_CHANGED)
            raise
        return {}
    if not rule_of(binding.model).is_recomputed:
        return {}
    try:
        dumped = binding._stored(old.id, instance, set())
    except Exception as error:  # a property may raise anything, but the document is valid
        warn_of_stale_fields(collection, f"computing them raised {error!r:.200}")
        return {}
    return corrections(binding.root, fields, dumped)


def warn_of_stale_fields(collection: str, cause: str) -> None:
    warn_application(
        f"this update of {collection!r} leaves the stored values of computed fields out of date, "
        f"because {cause}"
    )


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
    """An update that validates each resulting document before it is written.

    Attributes:
        has_recomputed: Whether a result has computed values that the ordinary update would not set.
    """

    __slots__ = ("_validate", "has_recomputed")

    def __init__(self, validate: Validate, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._validate, self.has_recomputed = validate, False

    def write_of(self, document: Document) -> Write:
        kind, changed = super().write_of(document)
        fields = {**document.to_dict(), **changed} if kind == "update" else changed
        if computed := self._validate(document, fields):
            self.has_recomputed = True
            return kind, {**changed, **computed}
        return kind, changed
