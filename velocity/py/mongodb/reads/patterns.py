"""Translates regular expressions to PCRE, as far as both libraries are known to agree.

A pattern is rebuilt from its tokens, so nothing reaches PCRE that this module has not understood.
Anchors, classes and the cases of letters are spelled out, because their meaning depends on how PCRE
was built and on its Unicode version. Of a pattern that is too complex, the parts are kept.
"""

import re
import sys
from array import array
from collections import deque
from functools import cache, lru_cache
from importlib import import_module
from typing import NamedTuple

from velocity.py.language.conditions import conditions_of

LENGTH_MAX = 1000  # characters of a pattern
SIZE_MAX = 8000  # bytes of its translation; PCRE limits the size of a compiled pattern
SETS_MAX = GROUPS_MAX = 100
RANGES_MAX = 100  # of a set; a larger one, such as \w, admits all characters outside ASCII
# PCRE gives up after a number of backtracking steps. So a pattern may have this many ways to match
# at one position, in which a repetition counts as REPETITION.
WAYS_MAX = REPETITION = 4096

_ESCAPE = r"\\[ -/:-@\[-`{-~nrt]"
_CLASS = r"\\[dDsSwWfv]|\\x[0-9a-fA-F]{2}|\\u[0-9a-fA-F]{4}|\\[pP]\{\w+\}"
_TOKEN = re.compile(
    rf"(?:(?P<literal>{_ESCAPE}|[^\\.^$*+?{{}}\[\]|()])"
    rf"|(?P<set>\.|{_CLASS}|\[(?!\^\])(?:{_ESCAPE}|{_CLASS}|[^\\\[\]])+\])"
    r"|(?P<close>\)))(?:(?P<repeat>[*+?]|\{[0-9]{1,3}(?:,[0-9]{0,3})?\})\??)?"
    r"|(?P<look>\(\?<?[=!])|(?P<open>\(\?:|\(\?P<\w+>|\()|(?P<anchor>[$^]|\\[AZbB])|\|"
)
_INLINE_FLAGS = re.compile(r"\(\?([aims]+)\)")
_CONTROLS = {r"\n": "\n", r"\r": "\r", r"\t": "\t"}
_LINE_ANCHORS = {"^": r"(?<![^\n])", "$": r"(?![^\n])"}
_TEXT_ANCHORS = {"^": "^", "$": r"(?=\n?\z)", r"\A": "^", r"\Z": r"\z"}
_NOT_WITHIN_WORD = "(?!(?<=[0-9A-Z_a-z])[0-9A-Z_a-z])"


class Pattern(NamedTuple):
    """A PCRE pattern that matches at least what ours does, and whether it matches no more.

    The same strings also match each pattern of `implied`, which may be more selective.
    """

    text: str
    exact: bool
    implied: tuple[str, ...] = ()


class _Part(NamedTuple):
    """A translated part of a pattern. `weight` estimates how selective it is."""

    text: str
    exact: bool = True
    ways: int = 1
    weight: int = 0
    is_optional: bool = False


_GAP = _Part("", False, WAYS_MAX + 1)  # cannot be translated


def translate_pattern(pattern: str, flags: int) -> Pattern | None:
    """Translate a valid pattern, or else its literal prefix. Return None if it has neither."""
    if any("\ud800" <= character <= "\udfff" for character in pattern):
        return None
    found = _rebuilt(pattern, flags) if len(pattern) <= LENGTH_MAX and not flags & re.X else None
    if (found and found.text.startswith("^")) or not (prefix := _prefix(pattern, flags)):
        return found
    return found._replace(implied=(prefix, *found.implied)) if found else Pattern(prefix, False)


def _prefix(pattern: str, flags: int) -> str | None:
    """Return a pattern for the literal prefix, for which MongoDB can use an index."""
    if flags & (re.I | re.M | re.X):
        return None
    prefix = conditions_of({"text": {"$regex": pattern}}).paths["text"].low
    if prefix is None:
        return None
    return "^" + "".join(map(_escaped, prefix.value[:LENGTH_MAX]))


@lru_cache(maxsize=256)
def _rebuilt(pattern: str, flags: int) -> Pattern | None:
    if inline := _INLINE_FLAGS.match(pattern):
        flags |= sum(re.RegexFlag[letter.upper()] for letter in set(inline[1]))
        pattern = pattern[inline.end() :]
    tokens = deque(_TOKEN.finditer(pattern))
    sets = {each["set"] or (flags & re.I and each["literal"]) for each in tokens}
    is_understood = sum(len(each[0]) for each in tokens) == len(pattern)
    if not is_understood or len(sets) > SETS_MAX or pattern.count("(") > GROUPS_MAX:
        return None
    alternatives = [_runs(each) for each in _alternatives(tokens, flags)]
    whole = _either([runs[0] for runs in alternatives])
    others = [run for run in alternatives[0][1:] if run.weight and len(alternatives) == 1]
    text, *implied = (_search(each.text) for each in (whole, *others))
    if len("".join([text, *implied]).encode()) > SIZE_MAX or not (whole.exact or whole.weight):
        return None
    return Pattern(text, whole.exact, tuple(implied))


def _search(text: str) -> str:
    """With another newline convention, a search would not start between CR and LF.

    An anchored pattern does not search, and MongoDB uses an index only if the anchor comes first.
    """
    return text if text.startswith("^") and "|" not in text else f"(*LF){text}"


def _alternatives(tokens: deque[re.Match[str]], flags: int) -> list[list[_Part]]:
    """Consume the tokens up to the end of their group."""
    found: list[list[_Part]] = [[]]
    while tokens and not tokens[0]["close"]:
        token = tokens.popleft()
        if token[0] == "|":
            found.append([])
        elif token["anchor"]:
            found[-1].append(_anchor(token[0], flags))
        elif token["open"] or token["look"]:
            inner = _either([_joined(each) for each in _alternatives(tokens, flags)])
            group, repeat = inner._replace(text=f"(?:{inner.text})"), tokens.popleft()["repeat"]
            if token["look"]:
                found[-1].append(_Part("", False))
            else:
                found[-1].append(_repeated(group, repeat) if repeat in (None, "?") else _GAP)
        else:
            found[-1].append(_repeated(_atom(token, flags), token["repeat"]))
    return found


def _runs(parts: list[_Part]) -> list[_Part]:
    """Join parts into runs that PCRE can always evaluate. The most selective one is first."""
    required = [at for at, part in enumerate(parts) if not part.is_optional]
    runs = [_Part("")]
    for part in parts[required[0] : required[-1] + 1] if required else ():
        if runs[-1].ways * part.ways > WAYS_MAX:
            runs.append(_Part(""))
        if part.ways <= WAYS_MAX:
            runs[-1] = _joined([runs[-1], part])
    runs.sort(key=lambda run: -run.weight)
    return [run._replace(exact=run.exact and len(runs) == 1) for run in runs]


def _joined(parts: list[_Part]) -> _Part:
    text, exact, ways, weight = "", True, 1, 0
    for part in parts:
        text, exact = text + part.text, exact and part.exact
        ways, weight = ways * part.ways, weight + part.weight
    return _Part(text, exact, ways, weight)


def _either(parts: list[_Part]) -> _Part:
    texts, exact, ways, weights, _ = zip(*parts)
    return _Part("|".join(texts), all(exact), sum(ways), min(weights))


def _repeated(part: _Part, repeat: str | None) -> _Part:
    if repeat is None:
        return part
    varies = repeat in "*+" or "," in repeat
    ways = part.ways + 1 if repeat == "?" else REPETITION if varies else 1
    is_optional = repeat in "*?"
    weight = 0 if is_optional else part.weight
    return _Part(part.text + repeat, part.exact, ways, weight, is_optional)


def _anchor(anchor: str, flags: int) -> _Part:
    if anchor not in _TEXT_ANCHORS:
        return _Part(_NOT_WITHIN_WORD if anchor == r"\b" else "", False)
    return _Part((_TEXT_ANCHORS | _LINE_ANCHORS if flags & re.M else _TEXT_ANCHORS)[anchor])


def _atom(token: re.Match[str], flags: int) -> _Part:
    """Translate a token that matches one character."""
    literal = token["literal"]
    if token["set"] == ".":
        return _Part(r"[\s\S]" if flags & re.S else r"[^\n]")
    if not literal:
        return _set(token["set"], flags & (re.I | re.A))
    character = _CONTROLS.get(literal, literal[-1])
    if flags & re.I and (character.isalpha() or not character.isascii()):
        return _set(literal, flags & (re.I | re.A))._replace(weight=4)
    # MongoDB would take a repeated literal for a part of the prefix that bounds an index scan.
    return _Part(f"[{_escaped(character)}]" if token["repeat"] else _escaped(character), weight=4)


@lru_cache(maxsize=4096)
def _set(atom: str, flags: int) -> _Part:
    """List the characters that an atom matches in our engine's library."""
    regex, characters = import_module("regex"), _all_characters()
    its_flags = (regex.I if flags & re.I else 0) | (regex.A if flags & re.A else 0)
    runs = regex.finditer(f"{atom}+", characters, its_flags)
    ranges = [(characters[run.start()], characters[run.end() - 1]) for run in runs]
    if not (exact := len(ranges) <= RANGES_MAX):
        ranges = [*(each for each in ranges if each[0].isascii()), ("\x80", characters[-1])]
    members = "".join("-".join(map(_escaped, dict.fromkeys(each))) for each in ranges)
    return _Part(f"[{members}]" if members else r"[^\s\S]", exact, weight=1)


@cache
def _all_characters() -> str:
    points = array("I", range(0xD800)) + array("I", range(0xE000, sys.maxunicode + 1))
    return points.tobytes().decode("utf-32")


def _escaped(character: str) -> str:
    if character.isalnum() or not character.isascii():
        return character
    is_plain = character.isprintable() and character not in "|\\"
    return f"\\{character}" if is_plain else f"\\x{ord(character):02x}"
