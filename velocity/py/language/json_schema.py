"""$jsonSchema: matches documents against a JSON Schema (MongoDB's variant of draft 4).

Each keyword is compiled to a predicate on one value. A type-specific keyword accepts all values of
other types.
"""

import math
from collections.abc import Callable, Mapping, Sized
from decimal import Decimal
from functools import partial
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter_arguments import pattern_finder
from velocity.py.language.decimal_math import comparable, is_numeric
from velocity.py.language.expressions.objects import type_of
from velocity.py.language.expressions.values import kind_of
from velocity.py.language.unknown_names import unknown_name
from velocity.py.values.decimals import EXACT, is_storable, to_decimal
from velocity.py.values.equality import values_equal
from velocity.py.values.ordering import is_number, order_key

Check = Callable[[Any], bool]

_TYPES = {  # the `bsonType` names for each `type` name
    "object": {"object"},
    "array": {"array"},
    "string": {"string"},
    "boolean": {"bool"},
    "null": {"null"},
    "number": {"int", "long", "double", "decimal"},
}
_BSON_TYPES = {
    "double", "string", "object", "array", "binData", "undefined", "objectId", "bool", "date",
    "null", "regex", "dbPointer", "javascript", "symbol", "javascriptWithScope", "int",
    "timestamp", "long", "decimal", "minKey", "maxKey", "number", "naive_date", "naive_time",
}  # fmt: skip
_TEXTS = frozenset({"title", "description"})


def compile_schema(spec: Any) -> Check:
    """Compile a schema. Raises QueryError with the location of an invalid keyword."""
    if not isinstance(spec, Mapping):
        raise QueryError(f"expected a dict, got {kind_of(spec)}")
    checks: list[Check] = []
    for name, argument in spec.items():
        if name in _TEXTS:
            if not isinstance(argument, str):
                raise QueryError(f"{name} must be a string, got {kind_of(argument)}")
            continue
        if name not in _KEYWORDS:
            raise unknown_name("keyword", name, [*_KEYWORDS, *_TEXTS])
        try:
            checks.append(_KEYWORDS[name](argument, spec))
        except QueryError as error:
            raise QueryError.from_error(error, f"{name}: ") from None
    return lambda value: all(check(value) for check in checks)


def _names(argument: Any, known: Any) -> set[str]:
    names = argument if isinstance(argument, (list, tuple)) else [argument]
    for name in names:
        if not isinstance(name, str) or name not in known:
            raise unknown_name("type", name, sorted(known))
    if not names:
        raise QueryError("at least one type is required")
    return set(names)


def allowed_types(keyword: str, argument: Any) -> set[str]:
    """Return the results of `type_of` that `type` or `bsonType` accepts."""
    if keyword == "type":
        return set().union(*(_TYPES[name] for name in _names(argument, _TYPES)))
    allowed = _names(argument, _BSON_TYPES)
    if "number" in allowed:
        allowed |= _TYPES["number"]
    if "long" in allowed:  # ints are typed by magnitude, so a small long reads as "int"
        allowed.add("int")
    return allowed


def _type(keyword: str, argument: Any, _spec: Any) -> Check:
    allowed = allowed_types(keyword, argument)
    return lambda value: type_of(value) in allowed


def _enum(argument: Any, _spec: Any) -> Check:
    if not isinstance(argument, (list, tuple)) or not argument:
        raise QueryError(f"expected a non-empty list of values, got {argument!r:.80}")
    return lambda value: any(values_equal(value, one) for one in argument)


def _number(argument: Any) -> Any:
    if not is_number(argument) and not (isinstance(argument, Decimal) and is_storable(argument)):
        raise QueryError(f"expected a number, got {kind_of(argument)}")
    return argument


def _bound(above: bool, argument: Any, spec: Mapping[str, Any]) -> Check:
    limit = comparable(_number(argument))
    exclusive = spec.get("exclusiveMinimum" if above else "exclusiveMaximum", False)
    if above:
        is_valid: Check = (
            (lambda value: value > limit) if exclusive else (lambda value: value >= limit)
        )
    else:
        is_valid = (lambda value: value < limit) if exclusive else (lambda value: value <= limit)
    return lambda value: not is_numeric(value) or is_valid(comparable(value))


def _exclusive(keyword: str, argument: Any, spec: Mapping[str, Any]) -> Check:
    if not isinstance(argument, bool):
        raise QueryError(f"expected a boolean, got {kind_of(argument)}")
    if keyword not in spec:
        raise QueryError(f"requires the keyword {keyword!r} in the same schema")
    return lambda _value: True


def _multiple(argument: Any, _spec: Any) -> Check:
    if _number(argument) <= 0:
        raise QueryError(f"expected a positive number, got {argument}")

    def is_valid(value: Any) -> bool:
        if not is_numeric(value):
            return True
        if not isinstance(value, Decimal) and not isinstance(argument, Decimal):
            return bool(value % argument == 0)
        are_finite = math.isfinite(value) and math.isfinite(argument)
        return are_finite and not EXACT.remainder(to_decimal(value), to_decimal(argument))

    return is_valid


def _count(kind: type[Sized], least: bool, argument: Any, _spec: Any) -> Check:
    if not is_number(argument) or argument != argument // 1 or argument < 0:
        raise QueryError(f"expected a non-negative integer, got {argument!r:.80}")
    if least:
        return lambda value: not isinstance(value, kind) or len(value) >= argument
    return lambda value: not isinstance(value, kind) or len(value) <= argument


def _pattern(argument: Any, _spec: Any) -> Check:
    if not isinstance(argument, str):
        raise QueryError(f"expected a string, got {kind_of(argument)}")
    find = pattern_finder(argument, 0, "$jsonSchema")
    return lambda value: not isinstance(value, str) or find(value) is not None


def _schemas(argument: Any) -> list[Check]:
    if not isinstance(argument, (list, tuple)) or not argument:
        raise QueryError(f"expected a non-empty list of schemas, got {argument!r:.80}")
    return [compile_schema(each) for each in argument]


def _all_of(argument: Any, _spec: Any) -> Check:
    checks = _schemas(argument)
    return lambda value: all(check(value) for check in checks)


def _any_of(argument: Any, _spec: Any) -> Check:
    checks = _schemas(argument)
    return lambda value: any(check(value) for check in checks)


def _one_of(argument: Any, _spec: Any) -> Check:
    checks = _schemas(argument)
    return lambda value: sum(check(value) for check in checks) == 1


def _not(argument: Any, _spec: Any) -> Check:
    check = compile_schema(argument)
    return lambda value: not check(value)


def _object(argument: Any) -> Mapping[str, Any]:
    if not isinstance(argument, Mapping):
        raise QueryError(f"expected a dict, got {kind_of(argument)}")
    return argument


def _properties(argument: Any, _spec: Any) -> Check:
    checks = {name: _inner(name, each) for name, each in _object(argument).items()}

    def is_valid(value: Any) -> bool:
        if not isinstance(value, dict):
            return True
        return all(check(value[name]) for name, check in checks.items() if name in value)

    return is_valid


def _inner(name: str, spec: Any) -> Check:
    try:
        return compile_schema(spec)
    except QueryError as error:
        raise QueryError.from_error(error, f"{name}: ") from None


def _pattern_properties(argument: Any, _spec: Any) -> Check:
    checks = [
        (pattern_finder(pattern, 0, "$jsonSchema"), _inner(pattern, each))
        for pattern, each in _object(argument).items()
    ]

    def is_valid(value: Any) -> bool:
        if not isinstance(value, dict):
            return True
        return all(
            check(item)
            for name, item in value.items()
            for find, check in checks
            if find(name) is not None
        )

    return is_valid


def _additional_properties(argument: Any, spec: Mapping[str, Any]) -> Check:
    known = set(spec.get("properties", ()))
    patterns = spec.get("patternProperties", ())
    finders = [pattern_finder(pattern, 0, "$jsonSchema") for pattern in patterns]
    check: Check = (
        compile_schema(argument) if not isinstance(argument, bool) else (lambda _value: argument)
    )

    def is_valid(value: Any) -> bool:
        if not isinstance(value, dict):
            return True
        return all(
            check(item)
            for name, item in value.items()
            if name not in known and all(find(name) is None for find in finders)
        )

    return is_valid


def _strings(argument: Any) -> list[str]:
    if not isinstance(argument, (list, tuple)) or not argument:
        raise QueryError(f"expected a non-empty list of field names, got {argument!r:.80}")
    for name in argument:
        if not isinstance(name, str):
            raise QueryError(f"field names must be strings, got {kind_of(name)}")
    if len(set(argument)) < len(argument):
        raise QueryError(f"field names must be unique, got {argument!r:.80}")
    return list(argument)


def _required(argument: Any, _spec: Any) -> Check:
    names = _strings(argument)
    return lambda value: not isinstance(value, dict) or all(name in value for name in names)


def _dependencies(argument: Any, _spec: Any) -> Check:
    checks = {
        name: _inner(name, each) if isinstance(each, Mapping) else _required(each, None)
        for name, each in _object(argument).items()
    }

    def is_valid(value: Any) -> bool:
        if not isinstance(value, dict):
            return True
        return all(check(value) for name, check in checks.items() if name in value)

    return is_valid


def _items(argument: Any, spec: Mapping[str, Any]) -> Check:
    if isinstance(argument, Mapping):
        check = compile_schema(argument)
        return lambda value: not isinstance(value, list) or all(map(check, value))
    first = _schemas(argument)
    rest = spec.get("additionalItems", True)
    other: Check = compile_schema(rest) if not isinstance(rest, bool) else (lambda _value: rest)

    def is_valid(value: Any) -> bool:
        if not isinstance(value, list):
            return True
        return all(check(item) for check, item in zip(first, value)) and all(
            map(other, value[len(first) :])
        )

    return is_valid


def _additional_items(argument: Any, _spec: Any) -> Check:
    if not isinstance(argument, bool):
        compile_schema(argument)
    return lambda _value: True  # enforced by `items`


def _unique_items(argument: Any, _spec: Any) -> Check:
    if not isinstance(argument, bool):
        raise QueryError(f"expected a boolean, got {kind_of(argument)}")

    def is_valid(value: Any) -> bool:
        if not argument or not isinstance(value, list):
            return True
        return len({order_key(item) for item in value}) == len(value)

    return is_valid


_KEYWORDS: dict[str, Callable[[Any, Mapping[str, Any]], Check]] = {
    "additionalItems": _additional_items,
    "additionalProperties": _additional_properties,
    "allOf": _all_of,
    "anyOf": _any_of,
    "bsonType": partial(_type, "bsonType"),
    "dependencies": _dependencies,
    "enum": _enum,
    "exclusiveMaximum": partial(_exclusive, "maximum"),
    "exclusiveMinimum": partial(_exclusive, "minimum"),
    "items": _items,
    "maxItems": partial(_count, list, False),
    "maxLength": partial(_count, str, False),
    "maxProperties": partial(_count, dict, False),
    "maximum": partial(_bound, False),
    "minItems": partial(_count, list, True),
    "minLength": partial(_count, str, True),
    "minProperties": partial(_count, dict, True),
    "minimum": partial(_bound, True),
    "multipleOf": _multiple,
    "not": _not,
    "oneOf": _one_of,
    "pattern": _pattern,
    "patternProperties": _pattern_properties,
    "properties": _properties,
    "required": _required,
    "type": partial(_type, "type"),
    "uniqueItems": _unique_items,
}
