"""Filters in MongoDB's query language, compiled once and evaluated on encoded documents."""

import re
from collections.abc import Callable, Mapping
from typing import Any, final

def pattern_prefix(pattern: str | re.Pattern[str]) -> str:
    """Return the string that all matches of a str or a compiled pattern start with."""

def set_operator_compiler(compiler: Callable[[str, Any], Any]) -> None:
    """Set the function that compiles a document operator, such as $expr, to a predicate."""

def value_order(a: Any, b: Any) -> int:
    """Compare two values in the total order of all values. Return -1, 0 or 1."""

@final
class Filter:
    """A compiled filter. Thread-safe.

    A standalone filter matches Python values; one from `Collection._filter` matches that
    collection's documents. An invalid filter raises QueryError with the operator and its location.
    """

    def __new__(cls, spec: Mapping[str, Any]) -> Filter: ...
    @staticmethod
    def of_value(condition: Any) -> Filter:
        """Compile a filter for `matches_value` from operators, a pattern, a value to compare for
        equality, or an object of conditions on the value's fields.
        """
    def matches(self, fields: Mapping[str, Any]) -> bool:
        """Return whether a document with these fields matches. Raises SchemaError if they are
        invalid.
        """
    def matches_value(self, value: Any) -> bool:
        """Return whether a value matches a filter made by `of_value`."""
