"""Converts parsed arguments for a collection. A number for a decimal field becomes a decimal.

JSON has only one notation for numbers, so the field determines the type. `_Fields._decide` has
the rule, and the rest of this module finds the field that each number is meant for.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from decimal import Decimal
from functools import cache, cached_property
from typing import Any

from velocity._core.engine import checked_query
from velocity._core.errors import QueryError
from velocity._core.usage import advisory, unchecked
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import ANY_ORDER
from velocity.py.schema.field_type import FieldType
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.literals import FloatLiteral
from velocity.py.tools.cli.common.values import unwrapped
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_arguments import ALL_WRAPPERS
from velocity.py.tools.formats.json_text import from_plain

Filter = Mapping[str, Any]

SAMPLE = 1000  # documents
_INTEGER, _FLOAT = ("int", "long"), ("double",)  # for $type
# Under other operators, an integer is a count or a position, or gives the same result as a decimal.
_ASSIGNING = frozenset(
    ("$set", "$setOnInsert", "$addFields", "$min", "$max", "$push", "$addToSet", "$each",
     "$literal", "$object")
)  # fmt: skip
_COMPARING = frozenset(("$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$cmp"))
# The objects under these operators have the names of arguments, not of fields.
_BRANCHING = frozenset(("$cond", "$switch"))
_KEEPING_FIELDS = frozenset(("$match", "$sort", "$skip", "$limit", "$unwind"))
_DECIMAL_STRING = {"$regex": r"^-?\d+\.\d+$"}  # as a model has stored it in a legacy collection
_POSITIONAL = re.compile(r"\.\$(\[\w*\])?(?=\.|$)")
_NAMED_POSITION = re.compile(r"\.\$\[(\w+)\]")


def filter_for(collection: Collection, filter: Any) -> Any:
    """Convert a filter, or None."""
    return unwrapped(_typed_filter(collection, filter))


def document_for(collection: Collection, id: str, fields: Mapping[str, Any]) -> Any:
    """Convert the fields that replace those of a document."""
    return unwrapped(_Fields(collection, {"_id": id}, is_written=True).typed(fields))


def update_for(collection: Collection, written: Filter, update: Any) -> Any:
    """Convert an update of the documents that match `written`."""
    return unwrapped(_Fields(collection, written, is_written=True).typed(update))


def array_filters_for(
    collection: Collection, written: Filter, update: Any, array_filters: Any
) -> Any:
    """Convert the array filters, or None, of an update of the documents that match `written`."""
    arrays = {
        found[1]: path[: found.start()]
        for fields in (update.values() if isinstance(update, dict) else ())
        for path in (fields if isinstance(fields, dict) else ())
        for found in _NAMED_POSITION.finditer(path)
    }
    return unwrapped(_Fields(collection, written, arrays=arrays).typed(array_filters))


def pipeline_for(collection: Collection, pipeline: Sequence[Any]) -> Any:
    """Convert a pipeline. After a stage that reshapes documents, the fields are unknown."""
    stages = list(pipeline)
    for at, stage in enumerate(stages):
        if not isinstance(stage, dict) or not stage.keys() <= _KEEPING_FIELDS:
            break
        if "$match" in stage:
            stages[at] = {**stage, "$match": _typed_filter(collection, stage["$match"])}
    return unwrapped(stages)


class _Fields:
    """The types of a collection's fields, for one argument.

    Apart from a sample, it reads only the documents of `selected`, so that the work for a command
    on one document does not grow with the collection.

    Args:
        collection: The collection.
        selected: Matches at least the documents that the argument applies to.
        is_written: Whether the argument changes these documents, or is only compared with them.
        arrays: The path of the array that each name in an array filter stands for.
    """

    def __init__(
        self,
        collection: Collection,
        selected: Filter,
        is_written: bool = False,
        arrays: Mapping[str, str] | None = None,
    ) -> None:
        self._collection, self._is_written = collection, is_written
        self._selected = checked_query(collection, selected)
        self._arrays = arrays or {}
        self._is_decimal = cache(self._decide)
        self._checked: set[str] = set()  # the paths for `_warn_of_float`
        self._floats: list[float] = []  # all those of the argument

    @cached_property
    def _sample(self) -> Filter:
        """A filter for the documents that represent the collection."""
        found = self._collection.find(ANY_ORDER, limit=SAMPLE, fields=["_id"])
        return {"_id": {"$in": [document.id for document in found]}}

    def _decide(self, path: str, literal_type: tuple[str, ...]) -> bool:
        """Whether a number for this field is a decimal. `literal_type` is its `$type` otherwise.

        The schema decides first, then the documents that are written, then the sample. A filter
        keeps a float that has a match, and also finds decimals that the sample lacks.
        """
        for field in self._collection.schema or ():
            if field.name == path and field.type is not FieldType.ARRAY:
                return field.type is FieldType.DECIMAL
        decimal, literal = {"$type": "decimal"}, {"$type": literal_type}
        if self._is_written:
            if self._exists(self._selected, {path: {**decimal, "$not": literal}}):
                return True
            if literal_type == _INTEGER or self._exists(self._selected, {path: literal}):
                return False
        if self._exists(self._sample, {path: literal}):
            return False
        is_sampled = self._exists(self._sample, {path: decimal})
        if self._is_written:
            return is_sampled
        if not is_sampled and not self._exists(self._selected, {path: decimal}):
            return False
        return not self._exists(self._selected, {path: {"$in": self._floats}}, {path: literal})

    def typed(self, argument: Any) -> Any:
        """Return a parsed argument with decimals for decimal fields, and its wrappers intact."""
        with _rejecting_depth():
            self._floats = list(_floats_in(argument))
            return self._typed(argument, "", is_assigned=self._is_written)

    def _typed(self, value: Any, path: str, is_assigned: bool, has_fields: bool = True) -> Any:
        if isinstance(value, list):
            return [self._typed(item, path, is_assigned, has_fields) for item in value]
        if not isinstance(value, dict):
            return self._number(value, path, is_assigned)
        typed = {}
        for name, item in value.items():
            if name == "$numberDecimal" and isinstance(item, FloatLiteral):
                typed[name] = item.text
            elif name in ALL_WRAPPERS and name != "$object":
                typed[name] = item
            elif name.startswith("$"):
                subject = _compared_field(name, item) or path
                assigns = is_assigned and name in _ASSIGNING
                typed[name] = self._typed(item, subject, assigns, name not in _BRANCHING)
            elif has_fields:
                typed[name] = self._typed(item, self._child(path, name), is_assigned)
            else:
                typed[name] = self._typed(item, path, is_assigned, has_fields)
        return typed

    def _child(self, path: str, name: str) -> str:
        """Return the path by which a filter finds a field."""
        if path:
            return f"{path}.{name}"
        first, dot, rest = name.partition(".")
        return _POSITIONAL.sub("", self._arrays.get(first, first) + dot + rest)

    def _number(self, value: Any, path: str, is_assigned: bool) -> Any:
        if not path:
            return value
        if type(value) is int and is_assigned and self._is_decimal(path, _INTEGER):
            return Decimal(value)
        if not isinstance(value, FloatLiteral):
            return value
        if self._is_decimal(path, _FLOAT):
            return {"$numberDecimal": value.text}
        if path not in self._checked:
            self._checked.add(path)
            with advisory():
                self._warn_of_float(path, value)
        return value

    def _warn_of_float(self, path: str, value: FloatLiteral) -> None:
        """Warn if a float replaces a decimal in a string, or misses an equal decimal."""
        if self._is_written:
            if self._exists(self._selected, {path: _DECIMAL_STRING}):
                print_notice(
                    f"warning: {path!r:.80} holds a number in a string, but {value.text} is taken "
                    f'as a float. To keep a string with these digits, write "{value.text}"'
                )
        elif self._exists(self._selected, {path: _differing(value)}):
            print_notice(
                f"warning: {path!r:.80} holds both floats and decimals, so {value.text} is taken "
                f'as a float. To match the decimals, write {{"$numberDecimal": "{value.text}"}}'
            )

    def _exists(self, *filters: Filter) -> bool:
        """Its operands need not be of the field's type, and a check of that could scan."""
        try:
            return unchecked(self._collection.find_one, {"$and": filters}) is not None
        except QueryError:  # the name of a stored field need not be a valid path
            return False


@contextmanager
def _rejecting_depth() -> Iterator[None]:
    try:
        yield
    except RecursionError:
        raise InputError("invalid JSON: nested too deeply") from None


def _floats_in(value: Any) -> Iterator[float]:
    """Yield the value of each `FloatLiteral` in a parsed argument."""
    if isinstance(value, FloatLiteral):
        yield float(value)
    elif isinstance(value, (list, dict)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _floats_in(item)


def _typed_filter(collection: Collection, filter: Any) -> Any:
    """Type a filter by the documents that match its conditions without a `FloatLiteral`."""
    conditions = filter.items() if isinstance(filter, dict) else ()
    with _rejecting_depth():
        others = {name: value for name, value in conditions if not list(_floats_in(value))}
        selected = from_plain(others, ALL_WRAPPERS)
    return _Fields(collection, selected).typed(filter)


def _compared_field(operator: str, operands: Any) -> str | None:
    """Return the field in an expression such as {"$eq": ["$price", 19.90]}."""
    if operator in _COMPARING and isinstance(operands, list):
        for operand in operands:
            if isinstance(operand, str) and operand.startswith("$"):
                return operand[1:]
    return None


def _differing(value: FloatLiteral) -> Filter:
    """Return the condition for a value that has a literal's digits, but differs from its float."""
    exact = from_plain({"$numberDecimal": value.text}, ALL_WRAPPERS)
    return {"$eq": exact, "$ne": float(value)}
