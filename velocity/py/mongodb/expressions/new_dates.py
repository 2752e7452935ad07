"""The operators that make a time from milliseconds, an ISO 8601 string or its parts."""

from typing import Any

from velocity.py.mongodb.expressions.code import Code, has_type, is_null, member, op
from velocity.py.mongodb.expressions.dates import from_epoch
from velocity.py.mongodb.expressions.terms import INTEGERS, STRING, Term, UntranslatableError
from velocity.py.mongodb.expressions.translator import Operator, Translator

# The strings that both engines read alike. The groups are the clock, the fraction and the offset.
_ISO = (
    r"^([12]\d{3}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12]\d|3[01])"
    r"(?:\z|[T ](?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d))(?:\.(\d+))?(Z|[+-][01]\d:[0-5]\d|)\z"
)
_PART_MAX = 9999


def _parsed(translator: Translator, text: Code) -> Code:
    """Return a string's microseconds since 1970. MongoDB would keep only the milliseconds."""

    def counted(groups: Code) -> Code:
        clock, fraction, offset = (op("arrayElemAt", groups, at) for at in range(3))
        date = {"$dateFromString": {"dateString": op("concat", clock, offset), "onError": None}}
        digits = op("substrBytes", op("concat", op("ifNull", fraction, ""), "000000"), 0, 6)
        return op("add", op("multiply", op("toLong", date), 1000), op("toInt", digits))

    groups = member({"$regexFind": {"input": text, "regex": _ISO}}, "captures")
    count = translator.let(counted, groups)
    return translator.checked(count, lambda v: op("eq", is_null(v), is_null(text)))


def _to_date(translator: Translator, name: str, argument: Any) -> Term:
    [term] = translator.terms(argument)
    value = translator.typed(term, INTEGERS | STRING.types, is_coerced=True).code
    is_text = has_type(term.code, "string")
    with translator.assuming(is_text):
        parsed = _parsed(translator, term.code)
    return from_epoch(translator, op("cond", is_text, parsed, op("multiply", value, 1000)))


def _from_string(translator: Translator, name: str, argument: Any) -> Term:
    if len(argument) > 1:
        raise UntranslatableError(f"${name} with options")
    text = translator.typed(translator.term(argument["dateString"]), STRING.types)
    return from_epoch(translator, _parsed(translator, text.code))


def _from_parts(translator: Translator, name: str, argument: Any) -> Term:
    if "year" not in argument or any(each.startswith(("iso", "timezone")) for each in argument):
        raise UntranslatableError(f"${name} with a time zone or ISO weeks")

    def part(spec: Any, least: int) -> Code:
        term = translator.typed(translator.term(spec), INTEGERS, is_coerced=True)
        if isinstance(term.constant, int) and not least <= term.constant <= _PART_MAX:
            raise UntranslatableError(f"${name} with these parts")
        return translator.checked(
            term.code,
            lambda v: op("cond", op("gte", v, least), op("lte", v, _PART_MAX), is_null(v)),
        )

    parts = {each: part(spec, 2 if each == "year" else 0) for each, spec in argument.items()}
    return from_epoch(translator, op("multiply", op("toLong", {f"${name}": parts}), 1000))


OPERATORS: dict[str, Operator] = {
    "$toDate": _to_date,
    "$dateFromString": _from_string,
    "$dateFromParts": _from_parts,
}
