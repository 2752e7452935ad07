"""List operators."""

from typing import Any

from velocity.py.mongodb.expressions import totals
from velocity.py.mongodb.expressions.code import Code, filtered, mapped, op, positions
from velocity.py.mongodb.expressions.logic import sortable
from velocity.py.mongodb.expressions.terms import (
    ANY,
    BOOLEAN,
    INTEGER,
    Term,
    UntranslatableError,
    common_shape,
    list_shape,
)
from velocity.py.mongodb.expressions.translator import Operator, Translator


def _list(translator: Translator, term: Term) -> Term:
    return translator.typed(term, {"array"})


def _position(translator: Translator, spec: Any, least: int = -(2**30)) -> int:
    position: int = translator.option(spec, int)
    if not least <= position < 2**30:
        raise UntranslatableError("this position in a list")
    return position


def _size(translator: Translator, name: str, argument: Any) -> Term:
    items = _list(translator, *translator.terms(argument))
    translator.expect(op("isArray", items.code))
    return Term(op(name, items.code), INTEGER)


def _in(translator: Translator, name: str, argument: Any) -> Term:
    value, items = translator.terms(argument)
    if value.shape.has_computed_times or items.shape.has_computed_times:
        raise UntranslatableError("$in with computed times")
    translator.expect(op("isArray", _list(translator, items).code))
    return Term(op(name, sortable(translator, value), items.code), BOOLEAN)


def _element(translator: Translator, name: str, argument: Any) -> Term:
    items = _list(translator, translator.terms(argument)[0])
    at = _position(translator, argument[1]) if name == "arrayElemAt" else -(name == "last")
    return translator.element(items, at)


def _slice(translator: Translator, name: str, argument: Any) -> Term:
    items = _list(translator, translator.term(argument[0]))
    counts = [_position(translator, each, 1) for each in argument[2:]]
    bounds = _position(translator, argument[1]), *counts
    zone = items.zone and (items.zone if items.shape.is_flat else op(name, items.zone, *bounds))
    return Term(op(name, items.code, *bounds), items.shape, zone)


def _each(translator: Translator, name: str, argument: Any) -> Term:
    """Translate $map and $filter. The zones of the elements are found by their positions."""
    if "limit" in argument:
        raise UntranslatableError("$filter with a limit")
    items = _list(translator, translator.term(argument["input"]))
    this, at, whole = (translator.new_name() for _ in range(3))
    item = translator.element(items._replace(code=f"$${whole}"), f"$${at}")
    inner = translator.with_variables({argument.get("as", "this"): item._replace(code=f"$${this}")})
    body = inner.term(argument["in" if name == "map" else "cond"])

    def bound(variable: str, value: Code, code: Code) -> Code:
        return {"$let": {"vars": {variable: value}, "in": code}}

    every = positions(f"$${whole}")
    if name == "map":
        zones = bound(whole, items.code, mapped(every, bound(this, item.code, body.zone), at))
        return Term(mapped(items.code, body.code, this), list_shape(body.shape), zones)
    zones = items.zone
    if not items.shape.is_flat:
        kept = filtered(every, bound(this, item.code, body.code), at)
        zones = bound(whole, items.code, mapped(kept, item.zone, at))
    return Term(filtered(items.code, body.code, this), items.shape, zones)


def _accumulated(translator: Translator, name: str, argument: Any) -> Term:
    """Translate an accumulator of several values, or of one list."""
    first, *others = terms = translator.terms(argument)
    if others or "array" not in first.types:
        shape = list_shape(common_shape(terms))
        items = Term([each.code for each in terms], shape, [each.zone for each in terms])
    elif first.shape.has_computed_times and first.shape.is_flat:
        raise UntranslatableError("an operand of this type")
    else:
        code = translator.let(lambda v: op("cond", op("isArray", v), v, [v]), first.code)
        items = first._replace(code=code)
    if name in ("sum", "avg"):
        return totals.of_list(translator, name, items.code, items.shape.items or ANY)
    code = op(name, items.code)
    extreme = translator.element(items, op("indexOfArray", items.code, code))._replace(code=code)
    return extreme._replace(code=sortable(translator, extreme))


OPERATORS: dict[str, Operator] = {
    **dict.fromkeys(("$arrayElemAt", "$first", "$last"), _element),
    **dict.fromkeys(("$map", "$filter"), _each),
    **dict.fromkeys(("$sum", "$avg", "$min", "$max"), _accumulated),
    "$size": _size,
    "$in": _in,
    "$slice": _slice,
}
