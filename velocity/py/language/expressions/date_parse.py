"""Date parsing."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from velocity._core.errors import QueryError
from velocity.py.language.expressions.date_text import MONTHS
from velocity.py.language.expressions.registry import Expression, Scope, form
from velocity.py.language.expressions.time_zones import (
    abbreviated_zone,
    instant_of,
    offset_of,
    zone_of,
)
from velocity.py.language.expressions.values import Fields, fail, is_nullish, kind_of

if TYPE_CHECKING:
    from velocity.py.language.expressions.compiler import Compiler

_MONTH_NAMES = "|".join(name if len(name) < 4 else f"{name[:3]}(?:{name[3:]})?" for name in MONTHS)
_MONTH_NAMES += "|Sept"
_DATES = (
    r"(?P<Y>\d{4})-(?P<m>\d\d?)-(?P<d>\d\d?)",
    r"(?P<Y>\d{4})/(?P<m>\d\d?)/(?P<d>\d\d?)",
    r"(?P<Y>\d{4})(?P<m>\d\d)(?P<d>\d\d)",
    r"(?P<G>\d{4})-?W(?P<V>\d\d)-?(?P<u>[1-7])",
    r"(?P<Y>\d{4})[-.]?(?P<j>\d{3})",
    r"(?P<m>\d\d?)/(?P<d>\d\d?)/(?P<Y>\d{4})",
    r"(?P<m>\d\d?)/(?P<d>\d\d?)/(?P<y>\d\d)",
    rf"(?P<Y>\d{{4}})-(?P<B>{_MONTH_NAMES})-(?P<d>\d\d?)",
    r"(?P<Y>\d{4})-(?P<m>\d\d)(?P<d>)(?![-\d])",
    rf"(?P<B>{_MONTH_NAMES}) (?P<Y>\d{{4}})(?P<d>)",
    r"(?P<d>\d\d?)[-.](?P<m>\d\d?)[-.](?P<Y>\d{4})",
    rf"(?P<B>{_MONTH_NAMES})\.?[ -]*(?P<d>\d\d?)(?:st|nd|rd|th)?,?[ -]+(?P<Y>\d{{4}})",
    rf"(?P<d>\d\d?)(?:st|nd|rd|th)?[ -]*(?P<B>{_MONTH_NAMES})\.?,?[ -]*(?P<Y>\d{{4}})",
)
_TIME = (
    r"(?:(?:T|\s+)(?P<H>\d\d?)(?::?(?P<M>\d\d)(?::?(?P<S>\d\d)(?:[.,:](?P<f>\d+))?)?)?"
    r"\s*(?P<p>[ap]\.?m\.?)?|\s+(?P<noon>noon)|\s+midnight)?"
)
_ZONE = r"\s*(?P<z>[A-Za-z]{1,5}|(?:GMT|UTC)?[+-]\d\d?(?::?\d\d)?)?\s*"
_WEEKDAY = r"\s*(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]*,?\s+)?"

_PARTS = {  # the pattern of each format directive
    "Y": r"(?P<Y>\d{4})", "m": r"(?P<m>\d\d?)", "d": r"(?P<d>\d\d?)", "H": r"(?P<H>\d\d?)",
    "M": r"(?P<M>\d\d?)", "S": r"(?P<S>\d\d?)", "L": r"(?P<f>\d{1,3})", "j": r"(?P<j>\d{1,3})",
    "G": r"(?P<G>\d{4})", "V": r"(?P<V>\d\d?)", "u": r"(?P<u>[1-7])",
    "b": rf"(?P<B>{_MONTH_NAMES})", "B": rf"(?P<B>{_MONTH_NAMES})",
    "z": r"(?P<z>[A-Za-z]{1,5}|(?:GMT|UTC)?[+-]\d\d(?::?\d\d)?)",
    "Z": r"(?P<o>[+-]?\d{1,4})", "%": "%",
}  # fmt: skip


@lru_cache(maxsize=1)
def _patterns() -> list[re.Pattern[str]]:
    year_last = rf"(?P<B>{_MONTH_NAMES}) +(?P<d>\d\d?){_TIME}{_ZONE} (?P<Y>\d{{4}})"
    forms = [*(date + _TIME + _ZONE for date in _DATES), year_last]
    return [re.compile(_WEEKDAY + each, re.I) for each in forms]


@lru_cache(maxsize=64)
def _pattern_of(format: str) -> re.Pattern[str] | None:
    """Compile a format. Return None if it has an unknown or repeated directive."""
    pieces = re.split(r"%(.?)", format, flags=re.DOTALL)
    text = "".join(
        _PARTS.get(piece, "(") if at % 2 else re.escape(piece) for at, piece in enumerate(pieces)
    )
    try:
        return re.compile(text, re.I)
    except re.error:
        return None


def _zone_in(found: Mapping[str, str]) -> tzinfo | None:
    """Return the time zone in a parsed string, if any. Raises ValueError if it is unknown."""
    if found.get("o"):
        return timezone(timedelta(minutes=int(found["o"])))
    name = found.get("z")
    if not name:
        return None
    if len(name) > 3 and name[:3].upper() in ("GMT", "UTC"):
        name = name[3:]
    if name[0] in "+-" and len(name) == 2:
        name = f"{name[0]}0{name[1]}"
    zone = offset_of(name) or abbreviated_zone(name)
    if zone is None:
        raise ValueError(f"unknown time zone {name!r}")
    return zone


def _wall_clock(found: Mapping[str, str]) -> datetime:
    """Return the wall-clock time in a parsed string. Raises ValueError if it is invalid."""
    if found.get("G"):
        week, day = int(found.get("V") or 1), int(found.get("u") or 1)
        if not 1 <= week <= 53:
            raise ValueError(f"week must be from 1 to 53, got {week}")
        date = datetime.fromisocalendar(int(found["G"]), 1, day) + timedelta(weeks=week - 1)
    elif found.get("j"):
        date = datetime(int(found["Y"]), 1, 1) + timedelta(days=int(found["j"]) - 1)
    else:
        month = found.get("m") or str(_month(found["B"]))
        year = 1970 + (int(found["y"]) - 70) % 100 if "y" in found else int(found["Y"])
        date = datetime(year, int(month), int(found["d"] or 1))
    hour = 12 if "noon" in found else int(found.get("H") or 0)
    if found.get("p"):
        hour = hour % 12 + (12 if found["p"][0] in "pP" else 0)
    fraction = (found.get("f") or "0")[:6].ljust(6, "0")
    minute, second = int(found.get("M") or 0), int(found.get("S") or 0)
    if hour == 24 and not minute and not second:
        return date + timedelta(days=1)
    return date.replace(hour=hour, minute=minute, second=second, microsecond=int(fraction))


def _month(name: str) -> int:
    return next(at for at, known in enumerate(MONTHS, 1) if known[:3] == name[:3].capitalize())


def parse_time(location: str, text: str, zone: tzinfo = UTC, format: str | None = None) -> datetime:
    """Parse a datetime. `zone` applies if the string has no time zone."""
    if format is None:
        match = next(filter(None, (pattern.fullmatch(text) for pattern in _patterns())), None)
    else:
        pattern = _pattern_of(format)
        if pattern is None:
            known = " ".join(f"%{letter}" for letter in _PARTS)
            fail(
                location,
                f"format {format!r:.80} has an unknown or repeated directive. Valid "
                f"directives are {known}",
            )
        match = pattern.fullmatch(text)
    if match is None:
        like = "2026-03-05T13:45:30Z" if format is None else format
        fail(location, f"cannot parse {text!r:.80} as a datetime: expected a format like {like}")
    found = {name: part for name, part in match.groupdict().items() if part is not None}
    try:
        named = _zone_in(found)
        clock = _wall_clock(found)
    except KeyError:
        fail(
            location, f"cannot parse {text!r:.80} as a datetime: the year, month or day is missing"
        )
    except (ValueError, OverflowError) as error:
        fail(location, f"cannot parse {text!r:.80} as a datetime: {error}")
    if named is not None and zone is not UTC:
        fail(location, f"timezone cannot be given, because {text!r:.80} includes a time zone")
    return instant_of(location, clock, named or zone)


@form("$dateFromString", "{dateString, format?, timezone?, onError?, onNull?}")
def date_from_string(compiler: Compiler, argument: Any) -> Expression:
    """Parses common notations, or `format` (as in `$dateToString`, without `%w` and `%U`)."""
    names = ("format", "timezone", "onError", "onNull")
    parts = compiler.named(argument, ("dateString",), names)
    location = compiler.location

    def call(document: Fields, scope: Scope) -> Any:
        given = {
            name: part(document, scope)
            for name, part in parts.items()
            if name not in ("onError", "onNull")
        }
        text = given["dateString"]
        zone = zone_of(
            location,
            "UTC" if is_nullish(given.get("timezone", "UTC")) else given.get("timezone", "UTC"),
        )
        if is_nullish(text):
            return parts["onNull"](document, scope) if "onNull" in parts else None
        if any(is_nullish(value) for value in given.values()):
            return None
        try:
            for name in ("dateString", "format"):
                if not isinstance(given.get(name, ""), str):
                    fail(location, f"{name} must be a string, got {kind_of(given[name])}")
            return parse_time(location, text, zone, given.get("format"))
        except QueryError:
            if "onError" not in parts:
                raise
            return parts["onError"](document, scope)

    return call
