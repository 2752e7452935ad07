"""`distinct` and `count` as pipelines."""

from typing import Any

from velocity.py.language.expressions.values import Fields
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.layout import has_position
from velocity.py.mongodb.pipelines.dependencies import Step
from velocity.py.mongodb.pipelines.plans import Environment, Plan
from velocity.py.mongodb.pipelines.rows import InexactError
from velocity.py.mongodb.pipelines.selection import has_expression
from velocity.py.mongodb.reads.cursors import repeating
from velocity.py.mongodb.reads.queries import Query


def distinct(query: Query, path: str) -> list[Any] | None:
    """Return the distinct values at a path, and of the lists at it, or None if the client must."""
    field, *names = path.split(".")
    if field.startswith("$") or has_position(".".join(names)):
        return None
    value = f"${field}"
    unwind: Step = "$unwind", {"path": value, "preserveNullAndEmptyArrays": True}
    steps = [unwind]
    for name in names:
        inner = {"$cond": [{"$isArray": value}, "$$REMOVE", f"{value}.{name}"]}
        steps += [("$set", {field: inner}), unwind]
    rows = _rows(query, [*steps, ("$group", {ID: {"value": value}})])
    if rows is None:
        transfer.note("the client compares the values", "Select a field that holds no dicts")
        return None
    return [each for row in rows for each in row[ID].values()]


def count(query: Query) -> int:
    """Only a pipeline can evaluate a $expr that has guards exactly."""
    if not query.translation.exact and has_expression(query.filter):
        if (rows := repeating(lambda: _rows(query, [("$count", "n")]))) is not None:
            return sum(row["n"] for row in rows)
    return query.count()


def _rows(query: Query, steps: list[Step]) -> list[Fields] | None:
    environment = Environment(is_ordered=False)
    plan = Plan(query, steps, environment, len(steps))
    try:
        return None if plan.obstacle else plan.rows()
    except InexactError:
        return None
