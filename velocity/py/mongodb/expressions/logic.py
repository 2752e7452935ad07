"""Comparisons and conditions."""

from collections.abc import Mapping
from typing import Any

from velocity.py.language.expressions.values import MISSING
from velocity.py.mongodb.expressions.code import Code, has_type, is_null, mapped, member, op
from velocity.py.mongodb.expressions.dates import as_computed, compared
from velocity.py.mongodb.expressions.terms import (
    BOOLEAN,
    CONTAINERS,
    INTEGER,
    MISORDERED,
    Shape,
    Term,
    UntranslatableError,
    common_shape,
)
from velocity.py.mongodb.expressions.translator import Operator, Translator
from velocity.py.mongodb.layout import encode_name


def sortable(translator: Translator, term: Term) -> Code:
    """Guard against a value that MongoDB orders differently among those of its type."""
    if not term.types & MISORDERED:
        return term.code
    if term.types <= MISORDERED:
        raise UntranslatableError("the order of lists, dicts or bytes")
    return translator.checked(term.code, lambda v: op("not", has_type(v, *sorted(MISORDERED))))


def is_equatable(code: Code, shape: Shape) -> Code:
    """Whether MongoDB finds all values of a shape that equal one. The order of fields matters."""
    if shape.fields is not None and not shape.is_open:
        fields = shape.fields.items()
        return op("and", *(is_equatable(member(code, encode_name(n)), s) for n, s in fields))
    if not shape.types & CONTAINERS:
        return True
    is_nested = op("anyElementTrue", mapped(code, has_type("$$this", "array", "object")))
    return op("not", op("cond", op("isArray", code), is_nested, has_type(code, "object")))


def _comparison(translator: Translator, name: str, argument: Any) -> Term:
    left, right = (compared(translator, each) for each in argument)
    if "date" in left.types | right.types:
        left, right = as_computed(translator, left), as_computed(translator, right)
    code = left.code
    is_empty = any(each.constant in ([], {}) for each in (left, right))
    if left.types & right.types & MISORDERED and not is_empty:
        code = sortable(translator, left)
    return Term(op(name, code, right.code), INTEGER if name == "cmp" else BOOLEAN)


def _predicate(translator: Translator, name: str, argument: Any) -> Term:
    return Term(op(name, *map(translator.choice, translator.terms(argument))), BOOLEAN)


def _cond(translator: Translator, name: str, argument: Any) -> Term:
    if isinstance(argument, Mapping):
        argument = [argument[each] for each in ("if", "then", "else")]
    condition, then, otherwise = translator.terms(argument)
    return _chosen([(translator.choice(condition), then)], otherwise)


def _switch(translator: Translator, name: str, argument: Any) -> Term:
    branches = [
        (translator.choice(translator.term(each["case"])), translator.term(each["then"]))
        for each in argument["branches"]
    ]
    if "default" in argument:
        return _chosen(branches, translator.term(argument["default"]))
    translator.expect(op("or", *(case for case, _ in branches)))
    return _chosen(branches, None)


def _if_null(translator: Translator, name: str, argument: Any) -> Term:
    *first, last = translator.terms(argument)
    chosen = _chosen([(op("not", is_null(translator.choice(each))), each) for each in first], last)
    return chosen._replace(code=op(name, *(each.code for each in first), last.code))


def _chosen(branches: list[tuple[Code, Term]], default: Term | None) -> Term:
    def switch(part: str) -> Code:
        cases = [{"case": case, "then": getattr(then, part)} for case, then in branches]
        rest = {} if default is None else {"default": getattr(default, part)}
        return {"$switch": {"branches": cases, **rest}}

    results = [then for _, then in branches] + ([] if default is None else [default])
    zone = switch("zone") if any(each.zone for each in results) else None
    return Term(switch("code"), common_shape(results), zone)


def _let(translator: Translator, name: str, argument: Any) -> Term:
    if "CURRENT" in argument["vars"]:
        raise UntranslatableError("a binding of CURRENT")
    codes, variables = {}, {}
    for variable, spec in argument["vars"].items():
        term, own = translator.term(spec), translator.new_name()
        codes[own] = term.code
        variables[variable] = term._replace(code=f"$${own}", constant=MISSING)
    body = translator.with_variables(variables).term(argument["in"])
    zone = body.zone and {"$let": {"vars": codes, "in": body.zone}}
    return Term({"$let": {"vars": codes, "in": body.code}}, body.shape, zone)


OPERATORS: dict[str, Operator] = {
    **dict.fromkeys(("$eq", "$ne", "$gt", "$gte", "$lt", "$lte", "$cmp"), _comparison),
    **dict.fromkeys(("$and", "$or", "$not", "$isArray", "$isNumber"), _predicate),
    "$cond": _cond,
    "$switch": _switch,
    "$ifNull": _if_null,
    "$let": _let,
}
