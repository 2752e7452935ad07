"""Recognizes text that looks like amounts or dates, and finds the options that convert it."""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress

from velocity.py.tools.formats.options import named_option, types_option
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.tabular.cells import TEXT, amount_shape, iso_shape, to_time
from velocity.py.tools.formats.tabular.date_formats import formats_of

_SHARE = 0.75  # of the distinct texts, which must look like values
is_null_marker = re.compile(r"#?n[./]?a\.?|null|none|nil|\\N|[-–—.?]{1,3}", re.IGNORECASE).fullmatch
_CODE = re.compile(r"\(?[-+]?0\d.*|\+[\d ]{7,}|(?:\d+\.){3}\d+")  # zip, phone number, IP address
_DAY = re.compile(
    r"\d{1,4}[-/., ]+\w{1,9}[-/., ]+\d\d|[A-Za-z]{3,9}[-. ]+\d\d?[-, ]+\d\d|\d{4}[年년]"
)
_SIDE = re.compile(r".*[.,]\d\d ?(?:CR|DR|Cr|Dr|[CDSH])")  # credit or debit


def advice(name: str, sample: Iterable[str]) -> str:
    """Return a note about a column of strings, or "". `sample` has some of its distinct values."""
    stripped = list(dict.fromkeys(filter(None, map(str.strip, sample))))
    markers = [text for text in stripped if is_null_marker(text)]
    texts = [text for text in stripped if text not in markers]
    amounts = [text for text in texts if amount_shape(text) != TEXT and not _CODE.fullmatch(text)]
    dates = list(filter(_DAY.match, texts))
    sided = list(filter(_SIDE.fullmatch, texts))
    if sided and len(amounts + sided) >= _SHARE * len(texts):
        return (
            f"column {name!r} looks like amounts, such as {sided[0]!r}, but is imported as "
            "strings. To convert it, replace the marks for credit and debit with signs, and use "
            f"{_for_amounts(name, sided, markers)}"
        )
    if len(amounts) >= _SHARE * len(texts) > 0:
        kind, values, remedy = "amounts", amounts, _for_amounts(name, amounts, markers)
    elif len(dates) >= _SHARE * len(texts) > 0:
        kind, values, remedy = "dates", dates, _for_dates(name, dates)
    else:
        return ""
    if not remedy:
        return ""
    nulls = f"{option('null', markers)} and " if markers else ""
    other = next(
        (f"correct cells such as {each!r} and " for each in texts if each not in values), ""
    )
    return (
        f"column {name!r} looks like {kind}, such as {values[0]!r}, but is imported as strings. To "
        f"convert it, {other}use {nulls}{remedy}"
    )


def _for_amounts(name: str, texts: list[str], markers: list[str]) -> str:
    if all(text.lstrip("-").isdigit() for text in texts):  # otherwise meant as strings, or too long
        return types_option(name, "int") if markers else ""
    return types_option(name, "decimal")


def are_codes(sample: Iterable[str]) -> bool:
    """Return whether the texts are meant as strings, rather than numbers beside a bad cell."""
    texts = [text for text in map(str.strip, sample) if text and not is_null_marker(text)]
    if any(text.isdigit() and _CODE.fullmatch(text) for text in texts):  # a leading zero
        return True
    codes = [
        text
        for text in texts
        if _CODE.fullmatch(text) or (amount_shape(text) == TEXT and not _SIDE.fullmatch(text))
        if not _DAY.match(text)
    ]
    return 2 * len(codes) > len(texts)


def are_iso_dates(texts: Sequence[str]) -> bool:
    """Return whether the texts have the form in which a legacy collection holds dates."""
    return bool(texts) and all(iso_shape(text).kind == "iso" for text in texts)


def _for_dates(name: str, texts: list[str]) -> str:
    with suppress(ValueError):
        aware = [to_time(text, None).tzinfo is not None for text in texts]
        if any(aware):
            return types_option(name, "datetime") + f" and {option('timezone')}" * (not all(aware))
        return types_option(name, "naive_time" if ":" in "".join(texts) else "date")
    if formats := formats_of(texts):
        return " or ".join(named_option("date_format", name, each) for each in formats)
    has_clock = all(":" in text for text in texts)
    are_dates = has_clock or all(formats_of([text]) for text in texts[:20])
    return option("date_format") if are_dates else ""
