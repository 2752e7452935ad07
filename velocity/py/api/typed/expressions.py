"""Converts the aggregation expressions of a typed collection to those on its stored documents.

Each expression has the place of its result, which follows a Decimal or a similar value through
variables and containers. Only the operators that are listed here accept such a value.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from decimal import Decimal
from typing import Any, NamedTuple

from velocity.py.api.typed.scope import Scope, range_bound, require_equality, require_order
from velocity.py.api.typed.shapes import one_of, place_of, rearranged, with_member
from velocity.py.language.arguments import has_operators
from velocity.py.schema.coercion import by_name, stored_value
from velocity.py.schema.places import LISTS, Place

# The result does not contain the arguments, and is right for their stored form.
_INSPECTING = "$size $isArray $type $toDouble $toDecimal $toInt $toLong $toString $concat".split()
# The result is one of the arguments, or a list of them or their elements.
_SELECTING = (
    "$first $last $firstN $lastN $push $ifNull $arrayElemAt $slice $concatArrays $reverseArray "
    "$locf $shift $cond $switch $top $topN $bottom $bottomN $mergeObjects $unsetField"
).split()
# The result has parts of the arguments under other names.
_REARRANGING = "$objectToArray $arrayToObject $setField $zip".split()
# These select too, but compare for equality.
_SETS = "$addToSet $setUnion $setIntersection $setDifference".split()
_EQUALITIES = "$eq $ne $in $indexOfArray $setEquals $setIsSubset".split()
# The result is a Decimal if one of the arguments is.
_ARITHMETIC = "$sum $avg $min $max $add $subtract $multiply $divide $abs $round $trunc".split()
_RANGES = "$gt $gte $lt $lte $cmp".split()


class Value(NamedTuple):
    """An expression on stored values, and the place of its result."""

    stored: Any
    place: Place


def converted(scope: Scope, expression: Any) -> Value:
    """Convert an expression. Raises QueryError if its result could be wrong."""
    if is_constant(expression) and not is_object(expression):
        return Value(scope.plain(expression), place_of(expression, scope.form))
    if isinstance(expression, str):
        return _reference(scope, expression)
    if not isinstance(expression, Mapping):
        items = [converted(scope, each) for each in expression]
        places = [each.place for each in items]
        return Value([each.stored for each in items], one_of(places, scope.form))
    if not has_operators(expression):
        return assignments(scope, scope.unknown(), expression)
    made = {name: _call(scope, name, argument) for name, argument in expression.items()}
    place = one_of([each.place for each in made.values()], scope.form)
    return Value({name: each.stored for name, each in made.items()}, place)


def ordinary(scope: Scope, operation: str, expression: Any) -> Any:
    """Convert an expression whose result is used as a number or a condition."""
    value = converted(scope, expression)
    require_order(operation, expression, value.place)
    return value.stored


def assignments(scope: Scope, target: Place, fields: Mapping[Any, Any]) -> Value:
    """Convert the expressions for some fields of the objects at a place."""
    made, result = [], target
    for name, expression in fields.items():
        path, place = target.resolve(name) if isinstance(name, str) else (name, scope.unknown())
        if is_object(expression):
            value = assignments(scope, place, expression)
        elif is_constant(expression):
            places = [place, place_of(expression, scope.form)]
            value = Value(stored_value(place, expression, True), one_of(places, scope.form))
        else:
            value = converted(scope, expression)
        made.append((path, value.stored))
        result = with_member(result, str(path), value.place)
    return Value(by_name(made), result)


def bound(scope: Scope, variables: Any) -> tuple[Any, Mapping[str, Place]]:
    """Convert the definitions of variables. Also return the places of all visible ones."""
    if not isinstance(variables, Mapping):
        return variables, scope.variables
    values = {name: converted(scope, each) for name, each in variables.items()}
    places = {name: each.place for name, each in values.items()}
    return {name: each.stored for name, each in values.items()}, {**scope.variables, **places}


def stored_order(scope: Scope, order: Any) -> Any:
    """Convert `{path: direction}`, or a direction for entire values."""
    if not is_object(order):
        require_order("sorting", "the elements", scope.root)
        return order
    for name in order:
        require_order("sorting", name, scope.locate(name)[1])
    return by_name((scope.locate(name)[0], direction) for name, direction in order.items())


def is_constant(expression: Any) -> bool:
    """Whether an expression has neither operators nor references."""
    if isinstance(expression, Mapping):
        return not has_operators(expression) and all(map(is_constant, expression.values()))
    if isinstance(expression, LISTS):
        return all(map(is_constant, expression))
    return not (isinstance(expression, str) and expression.startswith("$"))


def is_object(expression: Any) -> bool:
    """Whether an expression is a non-empty dict of names."""
    if not isinstance(expression, Mapping) or not expression or has_operators(expression):
        return False
    return all(isinstance(name, str) for name in expression)


def _reference(scope: Scope, expression: str) -> Value:
    if not expression.startswith("$$"):
        path, place = scope.locate(expression[1:])
        return Value(f"${path}", place)
    name, dot, path = expression[2:].partition(".")
    if name not in ("ROOT", "CURRENT"):
        scope = scope.below(scope.variables.get(name) or scope.unknown())
    path, place = scope.locate(path) if dot else ("", scope.whole())
    return Value(f"$${name}{dot}{path}", place)


def _call(scope: Scope, operator: str, argument: Any) -> Value:
    """Convert the argument of an operator, and return it with the place of the result."""
    if operator == "$literal":
        return Value(scope.plain(argument), place_of(argument, scope.form))
    if operator in _FORMS and (value := _FORMS[operator](scope, argument)) is not None:
        return value
    stored, places = _arguments(scope, operator, argument)
    if operator in _SELECTING:
        return Value(stored, one_of(places, scope.form))
    if operator in _REARRANGING:
        return Value(stored, rearranged(places, scope.form))
    if operator in _INSPECTING or (operator == "$convert" and _is_to_number(argument)):
        return Value(stored, scope.unknown())
    operands = argument if isinstance(argument, (list, tuple)) else ()
    if operator in ("$eq", "$ne") and any(map(_is_empty, operands)):
        return Value(stored, scope.unknown())
    require = require_equality if operator in _SETS + _EQUALITIES else require_order
    for place in places:
        require(operator, argument, place)
    if operator in _ARITHMETIC and {kind for each in places for kind in each.native} == {Decimal}:
        return Value(stored, Place([Decimal], scope.form))
    return Value(stored, one_of(places if operator in _SETS else [], scope.form))


def _is_empty(operand: Any) -> bool:
    return operand is None or (isinstance(operand, list) and not operand)


def _is_to_number(argument: Any) -> bool:
    if not is_object(argument) or argument.get("to") not in ("double", "decimal"):
        return False
    return all(isinstance(argument.get(name) or 0, (int, float)) for name in ("onNull", "onError"))


def _arguments(scope: Scope, operator: str, argument: Any) -> tuple[Any, list[Place]]:
    """Convert positional or named arguments. Return the places of those that are values."""
    if is_object(argument) and operator not in _TAKING_OBJECTS:
        return _named_arguments(scope, operator, argument)
    if not isinstance(argument, (list, tuple)):
        stored, place = converted(scope, argument)
        return stored, [place]
    values = [converted(scope, each) for each in argument]
    if operator == "$cond" and values:
        require_order(operator, argument[0], values[0].place)
    if operator in _RANGES + _EQUALITIES and len(values) == 2:
        values = [_compared(operator, argument, values, index) for index in (0, 1)]
    return [each.stored for each in values], [each.place for each in values]


def _named_arguments(scope: Scope, operator: str, argument: Any) -> tuple[Any, list[Place]]:
    made, places = {}, []
    for name, each in argument.items():
        if name in ("if", "case"):
            made[name] = ordinary(scope, operator, each)
        elif name == "sortBy":
            made[name] = stored_order(scope, each)
        elif name == "branches" and isinstance(each, (list, tuple)):
            branches = [_arguments(scope, operator, branch) for branch in each]
            made[name] = [stored for stored, _ in branches]
            places += [place for _, inner in branches for place in inner]
        else:
            made[name], place = converted(scope, each)
            places.append(place)
    return made, places


def _compared(operator: str, operands: Any, values: list[Value], index: int) -> Value:
    """Convert a constant as the field that it is compared with stores its values."""
    constant, other, place = operands[index], operands[1 - index], values[1 - index].place
    if not is_constant(constant) or is_constant(other):
        return values[index]
    if operator in _RANGES:
        return Value(range_bound(operator, other, place, constant), place)
    if any(map(place.misorders, values[index].place.as_text)):  # the field has no form for it
        return values[index]
    if isinstance(constant, LISTS) and place.element is place:
        return Value([stored_value(place, each) for each in constant], place)
    return Value(stored_value(place, constant), place)


def _let(scope: Scope, argument: Any) -> Value | None:
    if not _has(argument, "vars", "in"):
        return None
    definitions, variables = bound(scope, argument["vars"])
    body = converted(replace(scope, variables=variables), argument["in"])
    return Value({**argument, "vars": definitions, "in": body.stored}, body.place)


def _each(scope: Scope, argument: Any) -> tuple[dict[str, Any], Place, Scope]:
    """Return the arguments with `input` converted, its place, and the scope for an element."""
    items = converted(scope, argument["input"])
    variables = {**scope.variables, str(argument.get("as", "this")): items.place.element}
    return {**argument, "input": items.stored}, items.place, replace(scope, variables=variables)


def _map(scope: Scope, argument: Any) -> Value | None:
    if not _has(argument, "input", "in"):
        return None
    made, _, inner = _each(scope, argument)
    made["in"], place = converted(inner, argument["in"])
    return Value(made, place)


def _filter(scope: Scope, argument: Any) -> Value | None:
    if not _has(argument, "input", "cond"):
        return None
    made, place, inner = _each(scope, argument)
    made["cond"] = ordinary(inner, "$filter", argument["cond"])
    if "limit" in argument:
        made["limit"] = ordinary(scope, "$filter", argument["limit"])
    return Value(made, place)


def _reduce(scope: Scope, argument: Any) -> Value | None:
    if not _has(argument, "input", "initialValue", "in"):
        return None
    made, _, inner = _each(scope, argument)
    made["initialValue"], initial = converted(scope, argument["initialValue"])
    place = rearranged([initial], scope.form)
    while True:  # the result of one step is the $$value of the next
        step = replace(inner, variables={**inner.variables, "value": place})
        made["in"], result = converted(step, argument["in"])
        if result.as_text <= place.as_text:
            return Value(made, place)
        place = rearranged([place, result], scope.form)


def _sort_array(scope: Scope, argument: Any) -> Value | None:
    if not _has(argument, "input", "sortBy"):
        return None
    made, place, _ = _each(scope, argument)
    made["sortBy"] = stored_order(scope.below(place.element), argument["sortBy"])
    return Value(made, place)


def _get_field(scope: Scope, argument: Any) -> Value:
    named = {"input": "$$CURRENT", **(argument if is_object(argument) else {"field": argument})}
    made, places = _arguments(scope, "$getField", named)
    if isinstance(name := named.get("field"), str) and is_constant(name):
        made["field"], place = places[0].child(name)
        return Value(made, place)
    return Value(made, rearranged(places, scope.form))


def _merge_objects(scope: Scope, argument: Any) -> Value | None:
    if not isinstance(argument, (list, tuple)) or not argument:
        return None
    if not all(map(is_object, argument[1:])):
        return None
    first, place = converted(scope, argument[0])
    made = [first]
    for each in argument[1:]:
        fields, place = assignments(scope, place, each)
        made.append(fields)
    return Value(made, place)


def _has(argument: Any, *names: str) -> bool:
    return isinstance(argument, Mapping) and all(name in argument for name in names)


# Operators whose argument, if it is a dict, is a value and not named arguments.
_TAKING_OBJECTS = "$first $last $push $addToSet $locf $mergeObjects $objectToArray".split()
# Operators with their own rules. Their functions return None for other forms of the argument.
_FORMS: dict[str, Callable[[Scope, Any], Value | None]] = {
    "$let": _let,
    "$map": _map,
    "$filter": _filter,
    "$reduce": _reduce,
    "$sortArray": _sort_array,
    "$getField": _get_field,
    "$mergeObjects": _merge_objects,
}
