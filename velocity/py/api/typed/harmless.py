"""Proves field by field that an update stores what the validation of its results would store."""

from collections.abc import Callable, Iterator
from dataclasses import MISSING
from datetime import UTC, datetime
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from velocity.py.api.typed.updates import pushed_items
from velocity.py.language.arguments import has_operators
from velocity.py.schema.field_rules import FieldRule
from velocity.py.schema.losses import reads_unwanted, unwanted
from velocity.py.schema.places import Place
from velocity.py.schema.stored import codec_of, is_pydantic


@lru_cache(maxsize=512)
def harmless_test(root: FieldRule, place: Place) -> Callable[[Any], bool]:
    """Return the test of a model's stored updates.

    It is true if an update keeps every document valid and as validated, or is itself invalid.
    """

    def is_wanted_and_harmless(update: Any) -> bool:
        parts = _parts(update, place.has_unstored)
        return _is_harmless(root, place, update) and not any(any(unwanted(place, e)) for e in parts)

    return is_wanted_and_harmless if reads_unwanted(place) else partial(_is_harmless, root, place)


def is_harmless_shape(root: FieldRule, place: Place, update: dict[str, Any]) -> bool:
    """Whether an update only sets fields to values that are harmless by their classes alone."""
    changes = update["$set"] if update.keys() == {"$set"} else update
    if root.is_recomputed or type(changes) is not dict or not changes:
        return False
    return place.excluded.isdisjoint(changes) and all(
        name in root.fields and root.fields[name].is_certain(value)
        for name, value in changes.items()
    )


def _parts(update: Any, has_excluded: bool) -> Iterator[Any]:
    """Yield each value that may be or have an unwanted field, as a document with only it."""
    if not has_operators(update):
        yield update
        return
    for operator, changes in update.items():
        for path, value in changes.items() if type(changes) is dict else ():
            if operator in ("$push", "$addToSet"):
                value = pushed_items(value)
            if has_excluded or type(value) in (dict, list):
                for name in reversed(str(path).split(".")):
                    value = {name: value}
                yield value


def _is_harmless(root: FieldRule, place: Place, update: Any) -> bool:
    if type(update) is not dict:
        return not isinstance(update, list)
    if root.is_recomputed:
        return False
    fields = root.fields
    for name, value in update.items():
        if name in fields:
            if not fields[name].keeps(value, place, name):
                return False
        elif type(value) is not dict or not str(name).startswith("$"):
            if not _allows_extras(root):
                return False
        elif name != "$setOnInsert":  # an upsert validates its document
            for path, operand in value.items():
                if not _is_harmless_change(
                    name, _target(root, str(path)), operand, place, str(path)
                ):
                    return False
    return True


def _allows_extras(rule: FieldRule) -> bool:
    if rule.kind is Any:
        return rule.is_plain and not rule.is_union
    is_open = is_pydantic(rule.kind) and codec_of(rule.kind).extra == "allow"
    return is_open and any(each.read for each in rule.fields.values())


@lru_cache(maxsize=4096)
def _target(root: FieldRule, path: str) -> FieldRule | bool:
    """Return the rule that decides on a change of a path, or else whether it is harmless."""
    last = root
    for parent, name, rule in root.walk(path):
        is_list = parent.item is not None and parent.kind is not dict
        if parent is not last or (is_list and name.isdigit()):  # which may pad a list with None
            return False
        if parent.kind in (set, frozenset):  # its elements may become equal
            return False
        if _may_be_incomplete(parent):
            return False
        if rule is None:
            return _allows_extras(parent)
        last = rule
    return last


def _may_be_incomplete(rule: FieldRule) -> bool:
    """Whether an update below an object may create it without a value that reads need or add."""
    defaults = [each.default for each in rule.fields.values()]
    if rule.default is None:
        return any(each is not None for each in defaults)
    return rule.default is not MISSING and any(each is MISSING for each in defaults)


def _is_harmless_change(
    operator: str, rule: FieldRule | bool, operand: Any, root: Place, path: str
) -> bool:
    if isinstance(rule, bool):
        return rule and operator != "$rename"
    if operator in ("$set", "$min", "$max"):
        return rule.keeps(operand, root, path)
    if operator == "$unset":
        return rule.read is not None and rule.default is None
    if not rule.is_plain:
        return False
    if operator in ("$inc", "$mul"):
        return rule.kind in (int, float, Decimal) and rule.accepts(operand)
    if operator == "$currentDate":
        return operand is True and rule.accepts(datetime.now(UTC))
    if operator == "$addToSet" or (operator == "$push" and rule.kind is list):
        return rule.item is not None and rule.keeps(pushed_items(operand), root, path)
    return operator in ("$pull", "$pullAll", "$pop") and rule.item is not None
