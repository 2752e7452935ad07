"""Highlighting: the fragment of a text that contains the most search terms."""

import html
import re
from collections.abc import Callable

FRAGMENT = 160  # characters, about two lines
TEXT_MAX = 100_000  # only this many leading characters of a text are highlighted

_WORD = re.compile(r"[^\W_]+")


def highlight(
    text: str, matches: Callable[[str], bool], normal: Callable[[str], list[str]]
) -> str | None:
    """Return a fragment as escaped HTML with the matches in <b>, or None if nothing matches."""
    spans = [
        match.span()
        for match in _WORD.finditer(text, 0, TEXT_MAX)
        if any(map(matches, normal(match[0])))
    ]
    if not spans:
        return None
    first, last = _densest(spans)
    start, end = _edges(text, spans[first][0], spans[last][1])
    parts = ["… " if start else ""]
    at = start
    for begin, stop in spans[first : last + 1]:
        parts += [html.escape(text[at:begin]), "<b>", html.escape(text[begin:stop]), "</b>"]
        at = stop
    parts += [html.escape(text[at:end]), " …" if end < len(text) else ""]
    return "".join(parts)


def _densest(spans: list[tuple[int, int]]) -> tuple[int, int]:
    """Return the first and last span of the fragment that contains the most spans."""
    best = (0, 0)
    first = 0
    for last, (_, end) in enumerate(spans):
        while first < last and end - spans[first][0] > FRAGMENT:
            first += 1
        if last - first > best[1] - best[0]:
            best = (first, last)
    return best


def _edges(text: str, begin: int, end: int) -> tuple[int, int]:
    """Return the bounds of the fragment around a range, aligned to word boundaries."""
    margin = max(0, FRAGMENT - (end - begin)) // 2
    start, stop = max(0, begin - margin), min(len(text), end + margin)
    if start:
        start = next((m.start() for m in _WORD.finditer(text, start, begin)), begin)
        while start < begin and text[start - 1 : start].isalnum():
            start = next((m.start() for m in _WORD.finditer(text, start + 1, begin)), begin)
    while end < stop < len(text) and text[stop].isalnum() and text[stop - 1].isalnum():
        stop -= 1
    return start, stop
