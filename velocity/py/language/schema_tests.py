"""Translates a valid $jsonSchema into conditions that the core evaluates on encoded documents.

json_schema.py defines the results. It also checks the documents that pass these conditions, unless
every keyword was translated.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from velocity.py.language.json_schema import allowed_types
from velocity.py.values.ordering import INT_MAX, INT_MIN

PARTS_MAX = 200  # keywords, names, values and branches that are translated; bounds the nodes
ITEMS_MAX = 16  # each length up to minItems or maxItems is a node
STRING_MAX = 1024  # characters of a name, a pattern or a value

_INT32 = {"$type": "int", "$gte": -(1 << 31), "$lt": 1 << 31}
_STORED_TYPES = {"long", "double", "string", "object", "array", "binData", "bool", "date", "null"}
_STORED_TYPES |= {"decimal", "naive_date", "naive_time"}
_WITHOUT_EFFECT = {"title", "description", "exclusiveMinimum", "exclusiveMaximum"}
_FIELD_KEYWORDS = {"required", "properties"}
_BOUNDS = {"minimum": ("$gt", "exclusiveMinimum"), "maximum": ("$lt", "exclusiveMaximum")}


class Group(NamedTuple):
    """A combination of tests.

    Attributes:
        kind: "all" or "any" of the parts hold; or all hold for the "value" of the field `name`, for
            the "fields" of an object, or for some "element" of a list.
    """

    kind: str
    parts: list[Test]
    name: str | None = None
    negated: bool = False


Test = Group | dict[str, Any]  # a dict has filter operators, which do not expand lists here


class _UntranslatableError(Exception):
    """The core has no equivalent of a keyword."""


def tests_of(schema: Mapping[str, Any]) -> tuple[list[Test], bool]:
    """Return tests that every valid document passes, and whether no other document does."""
    translator, tests, is_complete = _Translator(), [], True
    for part, keyword in _parts(schema):
        try:
            tests += translator.keyword(part, keyword, True)
        except _UntranslatableError, RecursionError:
            is_complete = False
    return tests, is_complete


def _parts(schema: Mapping[str, Any]) -> Iterator[tuple[Mapping[str, Any], str]]:
    """Yield each keyword with its schema, and `properties` once for each property."""
    for keyword, argument in schema.items():
        if keyword == "properties":
            yield from (({keyword: {name: each}}, keyword) for name, each in argument.items())
        else:
            yield schema, keyword


def _not(tests: list[Test]) -> Group:
    return Group("all", tests, negated=True)


def _either(tests: list[Test]) -> Group:
    """Each operator of a dict is a node, so a dict with several needs a group."""
    return Group(
        "any", [Group("all", [t]) if isinstance(t, dict) and len(t) > 1 else t for t in tests]
    )


def _if(type: str, test: Test) -> list[Test]:
    """Return the tests of a keyword that accepts all values of other types."""
    return [_either([test, _not([{"$type": type}])])]


def _scalar(value: Any) -> Any:
    """Return a value that the core compares as Python does."""
    kind = type(value)
    if kind is str and len(value) <= STRING_MAX:
        if value.isascii() or not any("\ud800" <= each <= "\udfff" for each in value):
            return value
    elif value is None or kind is bool or (kind is int and INT_MIN <= value <= INT_MAX):
        return value
    elif kind is float and value == value:
        return value
    raise _UntranslatableError


def _name(name: Any) -> str:
    """Return a field name that is a path of one part."""
    if not isinstance(name, str) or not _scalar(name) or "." in name:
        raise _UntranslatableError
    return name


def _of_types(names: set[str]) -> Test:
    stored = sorted(names & _STORED_TYPES)
    tests: list[Test] = [{"$type": stored}] if stored else []
    if "int" in names and "long" not in names:
        tests.append(_INT32)
    return tests[0] if len(tests) == 1 else _either(tests)


def _shorter_than(count: int) -> Test:
    return _either([{"$size": size} for size in range(count)])


class _Translator:
    """Its methods return tests that must all hold, or raise _UntranslatableError. With
    `is_document` they test the fields of a document, and otherwise a value.
    """

    def __init__(self) -> None:
        self._left = PARTS_MAX

    def schema(self, schema: Mapping[str, Any], is_document: bool = False) -> list[Test]:
        return [test for keyword in schema for test in self.keyword(schema, keyword, is_document)]

    def keyword(self, schema: Mapping[str, Any], keyword: str, is_document: bool) -> list[Test]:
        argument = schema[keyword]
        if keyword in _WITHOUT_EFFECT:
            return []
        self._spend(1)
        if keyword == "not":
            return [_not(self.schema(argument, is_document))]
        if keyword in ("allOf", "anyOf"):
            self._spend(len(argument))
            branches: list[Test] = [Group("all", self.schema(s, is_document)) for s in argument]
            return branches if keyword == "allOf" else [_either(branches)]
        if keyword in _FIELD_KEYWORDS:
            tests = self._on_fields(keyword, argument)
            return tests if is_document else _if("object", Group("fields", tests))
        if keyword in ("type", "bsonType"):
            names = allowed_types(keyword, argument)
            if is_document:
                return [] if "object" in names else [_either([])]
            return [_of_types(names)]
        if is_document:
            raise _UntranslatableError
        return self._on_value(schema, keyword)

    def _spend(self, count: int) -> None:
        if count > self._left:
            raise _UntranslatableError
        self._left -= count

    def _on_fields(self, keyword: str, argument: Any) -> list[Test]:
        self._spend(len(argument))
        if keyword == "required":
            return [Group("value", [], _name(name)) for name in argument]
        return [
            Group("value", [_not(self.schema(each))], _name(name), negated=True)
            for name, each in argument.items()
        ]

    def _on_value(self, schema: Mapping[str, Any], keyword: str) -> list[Test]:
        argument = schema[keyword]
        if keyword in _BOUNDS:
            strict, flag = _BOUNDS[keyword]
            return _if("number", {strict if schema.get(flag) else f"{strict}e": _scalar(argument)})
        if keyword == "enum":
            self._spend(len(argument))
            return [{"$in": [_scalar(each) for each in argument]}]
        if keyword == "pattern":
            return _if("string", {"$regex": _scalar(argument)})
        if keyword == "items" and isinstance(argument, Mapping):
            return [Group("element", [_not(self.schema(argument))], negated=True)]
        if keyword == "minItems" and argument <= ITEMS_MAX:
            return [_not([_shorter_than(int(argument))])]
        if keyword == "maxItems" and argument <= ITEMS_MAX:
            return _if("array", _shorter_than(int(argument) + 1))
        raise _UntranslatableError
