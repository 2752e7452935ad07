"""Runs a simple $group (simple_group.py) in MongoDB, if the result is exactly ours.

Whether it is depends on the values, so the pipeline also returns the evidence. Otherwise the caller
streams the documents through our own stage.

MongoDB's sum of floats can differ from ours in the last digit. So each float is split into
fixed-point limbs, which MongoDB adds as integers, and the exact total is rounded once. Sums of
decimals are left to the caller.
"""

from __future__ import annotations

import math
from contextlib import closing
from fractions import Fraction
from typing import Any

from bson import Timestamp

from velocity.py.language.aggregate.simple_group import SimpleGroup
from velocity.py.mongodb.layout import Stored, decode_value, encode_path
from velocity.py.mongodb.reads.cursors import BATCH, results
from velocity.py.mongodb.reads.filters import DEPTH_MAX
from velocity.py.mongodb.reads.queries import Query
from velocity.py.values.ordering import INT_MAX, INT_MIN

_LIMB = 2.0**32
_LIMBS = 3  # after the binary point
_FLOAT_MAX = 2.0**62


class _InexactError(Exception):
    """MongoDB's result for a group may differ from ours."""


def group(query: Query, spec: SimpleGroup) -> list[dict[str, Any]] | None:
    """Return the groups of a query's matches, or None if our engine must compute them."""
    if not query.translation.exact or any(path.count(".") > DEPTH_MAX for path in spec.paths):
        return None
    source, pipeline = query.source, [{"$match": query.stored_filter}, {"$group": _stage(spec)}]
    rows = results(
        source,
        query.translation.query,
        lambda documents, options: documents.aggregate(
            pipeline, source.session, batchSize=BATCH, allowDiskUse=True, **options
        ),
    )
    try:
        with closing(rows):
            return [_result(spec, row) for row in rows]
    except _InexactError:
        return None


# --- the stage ---
# Its fields are named after what they hold and the position of their path, never after user input.


def _stage(spec: SimpleGroup) -> Stored:
    paths = [encode_path(path) for path in spec.paths]
    key: Stored = {}
    stage: Stored = {"count": {"$sum": 1}}
    for at in range(len(spec.key) if isinstance(spec.key, dict) else spec.key is not None):
        key[f"value{at}"] = {"$ifNull": [f"${paths[at]}", None]}
        if isinstance(spec.key, dict):
            key[f"missing{at}"] = _has_type(f"${paths[at]}", "missing")
        stage[f"offsets{at}"] = _offsets(paths[at])
    for _, operator, number, _ in spec.fields:
        at = number - 1
        if number and operator in ("$min", "$max"):
            stage[f"{operator[1:]}{at}"] = {operator: f"${paths[at]}"}
            stage[f"offsets{at}"] = _offsets(paths[at])
        elif number:
            stage |= {f"{name}{at}": {"$sum": each} for name, each in _terms(f"${paths[at]}")}
    return {"_id": key or None, **stage}


def _offsets(path: str) -> Stored:
    """Return an accumulator that is null if the path's field has no dates and no offsets."""
    return {"$max": f"$_v.z.{path.partition('.')[0]}"}


def _terms(value: str) -> list[tuple[str, Any]]:
    """Return the integers to add up for a value, by name."""
    is_float = _has_type(value, "double")
    in_range = {"$and": [is_float, {"$gt": [value, -_FLOAT_MAX]}, {"$lt": [value, _FLOAT_MAX]}]}

    def scaled(limbs: int, modulus: float) -> Stored:
        return {"$mod": [{"$multiply": [value, _LIMB**limbs]}, modulus]}

    fits = {"$cond": [in_range, {"$eq": [scaled(_LIMBS, 1.0), 0]}, False]}
    integer = {"$cond": [{"$in": [{"$type": value}, ["int", "long"]]}, value, 0]}
    return [
        ("numbers", {"$cond": [{"$isNumber": value}, 1, 0]}),
        ("floats", {"$cond": [is_float, 1, 0]}),
        ("decimals", {"$cond": [_has_type(value, "decimal"), 1, 0]}),
        ("fitting", {"$cond": [fits, 1, 0]}),
        ("limb0_", {"$cond": [in_range, {"$toLong": value}, integer]}),
        *(
            (f"limb{limb}_", {"$cond": [in_range, {"$toLong": scaled(limb, _LIMB)}, 0]})
            for limb in range(1, _LIMBS + 1)
        ),
    ]


def _has_type(value: str, name: str) -> Stored:
    return {"$eq": [{"$type": value}, name]}


# --- the results ---


def _result(spec: SimpleGroup, row: Stored) -> dict[str, Any]:
    result = {"_id": _key(spec, row)}
    for name, operator, number, constant in spec.fields:
        at = number - 1
        if operator == "$count":
            result[name] = int(row["count"])
        elif operator in ("$min", "$max"):
            result[name] = _value(row[f"{operator[1:]}{at}"], row[f"offsets{at}"])
            if type(result[name]) is bytes:  # MongoDB orders them by length first
                raise _InexactError
        else:
            total, count = _total(row, at) if number else _multiple(constant, int(row["count"]))
            if operator == "$avg":
                result[name] = float(total) / count if count else None
            else:
                is_integer = isinstance(total, int) and INT_MIN <= total <= INT_MAX
                result[name] = total if is_integer else float(total)
    return result


def _key(spec: SimpleGroup, row: Stored) -> Any:
    key = row["_id"]
    if not isinstance(spec.key, dict):
        return None if spec.key is None else _value(key["value0"], row["offsets0"])
    return {
        name: _value(key[f"value{at}"], row[f"offsets{at}"])
        for at, name in enumerate(spec.key)
        if not key[f"missing{at}"]
    }


def _value(stored: Any, offsets: Any) -> Any:
    """Decode a scalar. Objects compare differently, and a time may need its item of `_v.z`."""
    if isinstance(stored, (dict, list)) or (isinstance(stored, Timestamp) and offsets):
        raise _InexactError
    return decode_value(stored)


def _total(row: Stored, at: int) -> tuple[int | Fraction, int]:
    """Return the exact sum of the numbers at a path, an int if all are, and their count."""
    limbs = [row[f"limb{limb}_{at}"] for limb in range(_LIMBS + 1)]
    overflowed = any(isinstance(limb, float) for limb in limbs)
    if overflowed or row[f"decimals{at}"] or row[f"fitting{at}"] != row[f"floats{at}"]:
        raise _InexactError
    total = sum(Fraction(int(limb), int(_LIMB) ** place) for place, limb in enumerate(limbs))
    return total if row[f"floats{at}"] else int(total), int(row[f"numbers{at}"])


def _multiple(constant: float, count: int) -> tuple[int | Fraction, int]:
    if isinstance(constant, int):
        return int(constant) * count, count
    if not isinstance(constant, float) or not math.isfinite(constant * count):
        raise _InexactError
    return Fraction(constant) * count, count
