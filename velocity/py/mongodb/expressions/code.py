"""Builds MongoDB's expressions."""

from typing import Any

from velocity.py.mongodb.layout import Stored

Code = Any  # an expression in MongoDB's syntax, on stored documents


def op(name: str, *arguments: Code) -> Stored:
    return {f"${name}": list(arguments)}


def has_type(code: Code, *names: str) -> Stored:
    if len(names) == 1:
        return op("eq", op("type", code), names[0])
    return op("in", op("type", code), list(names))


def is_null(code: Code) -> Stored:
    """Also true for a missing value, which sorts before null."""
    return op("lte", code, None)


def is_below(code: Code, magnitude: float) -> Stored:
    """Also true for null and NaN, which sort before all numbers. $abs fails for -2**63."""
    return op("lt", op("abs", code), magnitude)


def guarded(condition: Code, code: Code) -> Stored:
    """Return an expression that fails the command unless a condition holds."""
    return {"$switch": {"branches": [{"case": condition, "then": code}]}}


def member(code: Code, name: str) -> Code:
    """Extend a path by a stored name."""
    if code is None:
        return None
    if isinstance(code, str):
        return f"${name}" if code == "$$ROOT" else f"{code}.{name}"
    return {"$let": {"vars": {"outer": code}, "in": f"$$outer.{name}"}}


def mapped(items: Code, body: Code, name: str = "this") -> Stored:
    return {"$map": {"input": items, "as": name, "in": body}}


def filtered(items: Code, condition: Code, name: str = "this") -> Stored:
    return {"$filter": {"input": items, "as": name, "cond": condition}}


def positions(items: Code) -> Stored:
    return op("range", 0, op("size", op("ifNull", items, [])))


def object_of(fields: Stored) -> Stored:
    """A bare object would be a nested projection in $set, and several keys in $group."""
    return op("mergeObjects", fields)


def renamed(document: Code, old: str, new: str) -> Stored:
    """Rename a field, and remove the metadata."""
    rest = document
    for name in (old, "_v"):
        rest = {"$unsetField": {"field": name, "input": rest}}
    return op("mergeObjects", {new: member(document, old)}, rest)
