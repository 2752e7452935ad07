"""Date operators. MongoDB's take a BSON date, which is computed from a time's microseconds."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any

from bson import DatetimeMS, Timestamp

from velocity._core.errors import QueryError
from velocity.py.language.expressions.date_text import FORMAT
from velocity.py.language.expressions.date_units import UNITS, WEEKDAYS
from velocity.py.language.expressions.time_zones import DEFAULT_ZONE, zone_of
from velocity.py.language.expressions.values import MISSING
from velocity.py.mongodb.expressions.code import Code, has_type, is_below, is_null, op
from velocity.py.mongodb.expressions.terms import (
    INTEGER,
    INTEGERS,
    STRING,
    TIMES,
    Shape,
    Term,
    UntranslatableError,
    shape_of,
)
from velocity.py.mongodb.expressions.translator import Operator, Translator
from velocity.py.mongodb.layout import BETWEEN_TIMES, Stored, encode_value

_WORD = 1 << 32
_NAIVE = BETWEEN_TIMES.time * _WORD
_LENGTHS = {"millisecond": 10**3, "second": 10**6, "minute": 60 * 10**6, "hour": 3600 * 10**6}
_COMPUTED = shape_of("date")
_FORMAT = re.compile(r"(?:[^%\0]|%[YmbBdHMSLjwuUGV%]){1,200}")
_TIME_ZONE = re.compile(r"UTC|[+-]\d\d(:?[0-5]\d)?|[A-Z]\w+/.+", re.ASCII)
_PARTS = (
    "$year", "$month", "$dayOfMonth", "$dayOfWeek", "$dayOfYear", "$week", "$isoWeekYear",
    "$isoWeek", "$isoDayOfWeek", "$hour", "$minute", "$second", "$millisecond",
)  # fmt: skip


def _count_of(moment: datetime) -> int:
    stored = encode_value(moment)
    return int(stored.time * _WORD + stored.inc)


def _new_year(year: int) -> int:
    return _count_of(datetime(year, 1, 1, tzinfo=UTC))


_EPOCH = _new_year(1970)
_ALL_YEARS = _new_year(1), _count_of(datetime.max.replace(tzinfo=UTC))
_INNER_YEARS = _new_year(2), _new_year(9999)
_ZONED_YEARS = _new_year(1973), _new_year(2100)  # databases of time zones differ for earlier ones


# --- conversions ---


def _count(translator: Translator, time: Term) -> Code:
    """Return the 64 bits of a time as an integer."""
    if "date" in time.types:
        return op("toLong", time.code)
    return translator.let(lambda stored: op("add", *_words(stored)), time.code)


def _words(time: Code) -> tuple[Code, Code]:
    return op("multiply", op("tsSecond", time), _WORD), op("tsIncrement", time)


def as_computed(translator: Translator, term: Term) -> Term:
    """Convert a value, if it is a stored time, for a comparison with a computed one."""
    if "timestamp" not in term.types:
        return term
    converted = op("toDate", _count(translator, term))
    code = op("cond", has_type(term.code, "timestamp"), converted, term.code)
    return Term(code, Shape(term.types - TIMES | {"date"}))


def from_epoch(translator: Translator, microseconds: Code) -> Term:
    clock = _between(translator, op("add", microseconds, _EPOCH), *_INNER_YEARS)
    return Term(op("add", DatetimeMS(0), clock), _COMPUTED)


def _is_naive(time: Term) -> Code:
    return op("gt", time.code, DatetimeMS(_NAIVE) if "date" in time.types else BETWEEN_TIMES)


def _between(translator: Translator, code: Code, low: int, high: int) -> Code:
    return translator.checked(
        code, lambda v: op("cond", op("gte", v, low), op("lte", v, high), is_null(v))
    )


def _clock(translator: Translator, time: Term, options: Stored) -> Code:
    """Return a time's microseconds without the mark of naive times, which accept no time zone."""
    count = _count(translator, time)
    if "timezone" in options:
        years = _ZONED_YEARS if "/" in options["timezone"] else _INNER_YEARS
        return _between(translator, count, *years)
    return _between(translator, op("mod", count, _NAIVE), *_ALL_YEARS)


def _date(translator: Translator, time: Term, options: Stored) -> Code:
    """Round a time down to a BSON date. MongoDB divides only floats, which $add then rounds."""

    def converted(code: Code) -> Code:
        clock = _clock(translator, time._replace(code=code), options)
        date = _as_date(translator.let(lambda count: _floored(count, 1000), clock))
        if "date" in time.types:
            return date
        marks = (0,) if "timezone" in options else (_NAIVE, 0)
        return {"$switch": {"branches": [_recent(code, each) for each in marks], "default": date}}

    return translator.let(converted, time.code)


def _recent(time: Code, mark: int) -> Stored:
    """Return a faster branch for the stored times whose microseconds since 1970 fit a float."""
    low, high = (Timestamp(*divmod(each + mark, _WORD)) for each in _ZONED_YEARS)
    count = op("add", *_words(time), -mark - _EPOCH - 500)
    return {
        "case": op("and", op("gt", time, low), op("lt", time, high)),
        "then": op("add", DatetimeMS(0), op("divide", count, 1000)),
    }


def _floored(count: Code, length: int) -> Code:
    return op("subtract", count, op("mod", count, length))


def _as_date(clock: Code) -> Code:
    return op("add", DatetimeMS(-_EPOCH // 1000), op("divide", clock, 1000))


def _microseconds(date: Code) -> Code:
    return op("multiply", op("subtract", date, DatetimeMS(-_EPOCH // 1000)), 1000)


def _like(translator: Translator, time: Term, unit: str, clock: Code) -> Term:
    """Make a time of the class of another. Units below a day make a date a datetime."""
    mark = op("cond", _is_naive(time), DatetimeMS(_NAIVE), DatetimeMS(0))
    zone = None if unit in _LENGTHS else op("cond", _is_naive(time), time.zone, None)
    return Term(op("add", mark, clock), _COMPUTED, zone)


# --- arguments ---


def _time(translator: Translator, spec: Any) -> Term:
    if operands := _moved_operands(translator, spec):
        return _moved(translator, *operands)
    return translator.typed(translator.term(spec), TIMES)


def compared(translator: Translator, spec: Any) -> Term:
    """Translate an operand of a comparison, in which a sum can be a time or a number."""
    operands = _moved_operands(translator, spec)
    if operands is None:
        return translator.term(spec)
    if operands[0].types <= TIMES:
        return _moved(translator, *operands)
    is_time = has_type(operands[0].code, "timestamp")
    with translator.assuming(is_time):
        time = _moved(translator, *operands)
    with translator.assuming(op("not", is_time)):
        number = translator.term(spec)
    return Term(op("cond", is_time, time.code, number.code), Shape(time.types | number.types))


def _moved_operands(translator: Translator, spec: Any) -> tuple[Term, Term, int] | None:
    """Return the time, milliseconds and direction of an $add or $subtract that may move a time."""
    for name, sign in (("$add", 1), ("$subtract", -1)):
        if isinstance(spec, Mapping) and name in spec:
            match translator.terms(spec[name]):
                case [time, amount] if time.types & TIMES and amount.types & INTEGERS:
                    if time.constant is MISSING and (sign > 0 or not amount.types & TIMES):
                        return time, amount, sign
    return None


def _moved(translator: Translator, time: Term, amount: Term, sign: int) -> Term:
    """The result loses its offset, so it can only be an operand."""
    time = translator.typed(time, TIMES)
    count = translator.typed(amount, INTEGERS, is_coerced=True).code
    clock = op("add", _clock(translator, time, {}), op("multiply", count, 1000 * sign))
    return _like(translator, time, "millisecond", _between(translator, clock, *_INNER_YEARS))


def _options(translator: Translator, argument: Mapping[str, Any]) -> Stored:
    """Return the options that are names. Our engine reports the invalid ones."""
    names = ("unit", "startOfWeek", "timezone")
    options = {name: translator.option(argument[name], str) for name in names if name in argument}
    day, zone = options.get("startOfWeek", "sun").lower(), options.get("timezone", DEFAULT_ZONE)
    is_day = any(day in (each, each[:3]) for each in WEEKDAYS)
    if options.get("unit", "day") not in UNITS or not is_day or not _TIME_ZONE.fullmatch(zone):
        raise UntranslatableError("this unit, weekday or time zone")
    try:
        zone_of("", zone)
    except QueryError:
        raise UntranslatableError("an unknown time zone") from None
    return options


def _same_class(translator: Translator, start: Term, end: Term, code: Code) -> Code:
    are_alike = op("eq", _is_naive(start), _is_naive(end))
    return translator.guard(op("or", are_alike, is_null(start.code), is_null(end.code)), code)


# --- operators ---


def elapsed(translator: Translator, start: Term, end: Term) -> Code:
    """Return the milliseconds between two times. The guard also rejects different classes."""
    counts = [_count(translator, translator.typed(each, TIMES)) for each in (end, start)]
    difference = translator.checked(op("subtract", *counts), lambda v: is_below(v, 2**52))
    return op("toLong", op("floor", op("divide", difference, 1000)))


def matches(translator: Translator, time: Term, operator: str, bound: Term) -> Code:
    """Compare a computed time as a filter does, in which only times of one class match."""
    holds = {operator: [time.code, as_computed(translator, bound).code]}
    return op("and", time.code, op("eq", _is_naive(time), _is_naive(bound)), holds)


def _part(translator: Translator, name: str, argument: Any) -> Term:
    if not isinstance(argument, Mapping) or "date" not in argument:
        argument = {"date": argument[0] if isinstance(argument, (list, tuple)) else argument}
    options = _options(translator, argument)
    date = _date(translator, _time(translator, argument["date"]), options)
    return Term({f"${name}": {"date": date, **options}}, INTEGER)


def _to_string(translator: Translator, name: str, argument: Any) -> Term:
    options = _options(translator, argument)
    if "format" in argument:
        format = translator.option(argument["format"], str)
    else:  # the default depends on the time zone and on the class of the time
        format, options = "" if options else f"{FORMAT}Z", {"timezone": DEFAULT_ZONE}
    if not _FORMAT.fullmatch(format):
        raise UntranslatableError("this format of $dateToString")
    date = _date(translator, _time(translator, argument["date"]), options)
    if argument.get("onNull") is not None:
        options["onNull"] = {"$literal": translator.option(argument["onNull"], str)}
    return Term({f"${name}": {"date": date, "format": {"$literal": format}, **options}}, STRING)


def _trunc(translator: Translator, name: str, argument: Any) -> Term:
    time, options = _time(translator, argument["date"]), _options(translator, argument)
    unit, size = options["unit"], translator.option(argument.get("binSize", 1), int)
    if not 0 < size <= 1000:
        raise UntranslatableError("this binSize")
    if unit in _LENGTHS:
        origin = datetime(2000, 1, 1, tzinfo=zone_of("", options.get("timezone", DEFAULT_ZONE)))
        length = _LENGTHS[unit] * size
        shift = -_count_of(origin) % length
        clock = translator.let(
            lambda c: op("subtract", c, op("mod", op("add", c, shift), length)),
            _clock(translator, time, options),
        )
    else:
        date = _date(translator, time, options)
        clock = _microseconds({f"${name}": {"date": date, "binSize": size, **options}})
        clock = _first_midnight(translator, clock, options.get("timezone", DEFAULT_ZONE))
    if size > 1 or unit == "week":
        clock = _between(translator, clock, *_ALL_YEARS)
    return _like(translator, time, unit, clock)


def _first_midnight(translator: Translator, clock: Code, zone: str) -> Code:
    """Of a midnight that occurs twice, MongoDB takes the second, and our engine the first."""
    if "/" not in zone or not (excess := _repeated_midnights(zone)):
        return clock

    def corrected(count: Code) -> Code:
        at = op("indexOfArray", list(excess), count)  # or -1
        return op("subtract", count, op("arrayElemAt", [*excess.values(), 0], at))

    return translator.let(corrected, clock)


@lru_cache(maxsize=64)
def _repeated_midnights(name: str) -> dict[int, int]:
    """Return the second occurrence of each, with its microseconds after the first."""
    zone, found = zone_of("", name), {}
    for day in range(*(datetime(year, 1, 1).toordinal() for year in (1972, 2100))):
        first = datetime.fromordinal(day)
        if zone.utcoffset(first) != zone.utcoffset(first.replace(fold=1)):
            early, late = (_count_of(first.replace(tzinfo=zone, fold=fold)) for fold in (0, 1))
            if late > early:
                found[late] = late - early
    return found


def _diff(translator: Translator, name: str, argument: Any) -> Term:
    start, end = (_time(translator, argument[each]) for each in ("startDate", "endDate"))
    options = _options(translator, argument)
    length = _LENGTHS.get(options["unit"])
    if length is None:
        first, last = (_date(translator, each, options) for each in (start, end))
        code = {f"${name}": {"startDate": first, "endDate": last, **options}}
    elif "timezone" in options:
        raise UntranslatableError("$dateDiff with a time zone and a unit below a day")
    elif options["unit"] == "millisecond":
        code = elapsed(translator, start, end)
    else:
        difference = translator.let(
            lambda a, b: op("subtract", _floored(b, length), _floored(a, length)),
            *(_clock(translator, each, options) for each in (start, end)),
        )
        code = op("toLong", op("divide", difference, length))
    return Term(_same_class(translator, start, end, code), INTEGER)


def _shift(translator: Translator, name: str, argument: Any) -> Term:
    time, options = _time(translator, argument["startDate"]), _options(translator, argument)
    if "timezone" in options:
        raise UntranslatableError(f"${name} with a time zone")
    unit, amount = options["unit"], translator.term(argument["amount"])
    count = translator.typed(amount, INTEGERS, is_coerced=True).code
    most = 10**9 if unit in _LENGTHS else 10**4
    if isinstance(amount.constant, int) and abs(amount.constant) >= most:
        raise UntranslatableError("so large an amount")
    count = translator.checked(count, lambda v: is_below(op("toDouble", v), most))

    def shifted(clock: Code) -> Code:  # before 1970, MongoDB 7.0 is right only for whole seconds
        start = _as_date(_floored(clock, 10**6))
        date = {f"${name}": {"startDate": start, "unit": unit, "amount": count}}
        return op("add", _microseconds(date), op("mod", clock, 10**6))

    clock = translator.let(shifted, _clock(translator, time, {}))
    return _like(translator, time, unit, _between(translator, clock, *_ALL_YEARS))


OPERATORS: dict[str, Operator] = {
    **dict.fromkeys(_PARTS, _part),
    **dict.fromkeys(("$dateAdd", "$dateSubtract"), _shift),
    "$dateToString": _to_string,
    "$dateTrunc": _trunc,
    "$dateDiff": _diff,
}
