"""Translates regular expressions to PCRE, as far as both libraries are known to agree.

A pattern is rebuilt from its tokens, so nothing reaches PCRE that this module has not understood.
Anchors and the dot are spelled out, because their meaning depends on how PCRE was built. Classes
such as `\\w` are not translated, because they depend on the Unicode version.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from velocity.py.language.conditions import conditions_of

LENGTH_MAX = 256  # characters; PCRE limits the size of a compiled pattern
# PCRE gives up after a number of backtracking steps. So a pattern may have this many alternatives
# and optional characters, or else a single repetition.
CHOICES_MAX = 12

_ESCAPE = r"\\[ -/:-@\[-`{-~nrt]"
_MEMBER = rf"(?:{_ESCAPE}|[^\\\[\]^&|~-])"
_TOKEN = re.compile(
    rf"(?:(?P<literal>{_ESCAPE}|[^\\.^$*+?{{}}\[\]|()])"
    rf"|\[(?P<negated>\^?)(?P<members>(?:{_MEMBER}(?:-{_MEMBER})?)+-?)\]"
    r"|\.)(?P<repeat>[*+?]|\{[0-9]{1,3}(?:,[0-9]{0,3})?\})?"
    r"|(?P<structure>\(\?:|[()|^$])"
)
_MEMBER_OR_DASH = re.compile(rf"{_MEMBER}|-")
_CONTROLS = {r"\n": "\n", r"\r": "\r", r"\t": "\t"}
_OTHER_CASES = {"i": "\u0130\u0131", "k": "\u212a", "s": "\u017f"}  # outside ASCII
_LINE_ANCHORS = {"^": r"(?<![^\n])", "$": r"(?![^\n])"}
_TEXT_ANCHORS = {"$": r"(?=\n?\z)"}


class Pattern(NamedTuple):
    """A PCRE pattern that matches at least what ours does, and whether it matches no more."""

    text: str
    exact: bool


def translate_pattern(pattern: str, flags: int) -> Pattern | None:
    """Translate a valid pattern, or else its literal prefix. Return None if it has neither."""
    if any("\ud800" <= character <= "\udfff" for character in pattern):
        return None
    text = _rebuilt(pattern, flags) if len(pattern) <= LENGTH_MAX and not flags & re.X else None
    if text is not None:
        # With another newline convention, a search would not start between CR and LF. An anchored
        # pattern does not search, and MongoDB uses an index only if the anchor comes first.
        anchored = text.startswith("^") and "|" not in text
        return Pattern(text if anchored else f"(*LF){text}", not flags & re.I)
    if flags & (re.I | re.M | re.X):
        return None
    prefix = conditions_of({"text": {"$regex": pattern}}).paths["text"].low
    if prefix is None:
        return None
    return Pattern("^" + "".join(map(_escaped, prefix.value[:LENGTH_MAX])), False)


def _rebuilt(pattern: str, flags: int) -> str | None:
    parts, choices, at = [], 0, 0
    anchors = _LINE_ANCHORS if flags & re.M else _TEXT_ANCHORS
    while at < len(pattern):
        token = _TOKEN.match(pattern, at)
        if token is None:
            return None
        at, structure, repeat = token.end(), token["structure"], token["repeat"] or ""
        part = anchors.get(structure, structure) if structure else _atom(token, flags)
        if part is None:
            return None
        parts.append(part + repeat)
        if structure == "|" or repeat == "?":
            choices += 1
        elif repeat in ("*", "+") or "," in repeat:
            choices += CHOICES_MAX
    return "".join(parts) if choices <= CHOICES_MAX and pattern.count("(") <= CHOICES_MAX else None


def _atom(token: re.Match[str], flags: int) -> str | None:
    """Translate a token that matches one character."""
    if token["members"]:
        members = _MEMBER_OR_DASH.findall(token["members"])
        inner = "".join(each if each == "-" else _escaped(_character(each)) for each in members)
        return None if flags & re.I else f"[{token['negated']}{inner}]"
    if not token["literal"]:
        return r"[\s\S]" if flags & re.S else r"[^\n]"
    character = _character(token["literal"])
    if flags & re.I and not character.isascii():
        return None
    if flags & re.I and character.isalpha():
        lower = character.lower()
        return f"[{lower}{lower.upper()}{_OTHER_CASES.get(lower, '')}]"
    # MongoDB would take a repeated literal for a part of the prefix that bounds an index scan.
    return f"[{_escaped(character)}]" if token["repeat"] else _escaped(character)


def _character(literal: str) -> str:
    return _CONTROLS.get(literal, literal[-1])


def _escaped(character: str) -> str:
    if character.isalnum() or not character.isascii():
        return character
    is_plain = character.isprintable() and character not in "|\\"
    return f"\\{character}" if is_plain else f"\\x{ord(character):02x}"
