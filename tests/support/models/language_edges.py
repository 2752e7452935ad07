"""The edge cases of tests/language/edges.json, and values of every type to compare."""

import json
from datetime import UTC, datetime
from pathlib import Path

import velocity

CASES = json.loads((Path(__file__).parents[2] / "language/edges.json").read_text(encoding="utf-8"))
VALUES = [
    None, True, False, 0, 1, 1.0, 5, 7.5, float("nan"), -3, "", "a", "b", b"a", [], [5], [1, 9], {"b": 5}, {"b": "a"},
    {"b": [5]}, [{"b": 5}], [{"b": 1}, {"b": 9}], datetime(2026, 1, 1, tzinfo=UTC),
]  # fmt: skip
WANTED = [True, 0, 5, 7.5, "a", b"a", datetime(2026, 1, 1, tzinfo=UTC), None]
OPERATORS = ["$eq", "$ne", "$gt", "$gte", "$lt", "$lte"]


def answer(call):
    try:
        return call()
    except velocity.QueryError:
        return "refused"
