"""The syntax of the shell: bare words, quoted strings, and JSON values that may span lines."""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from velocity.py.tools.cli.common.literals import FloatLiteral
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import DECODER

JSON_TOKEN = re.compile(
    r"""(?P<string>"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|(?P<unclosed>["'].*)"""
    r"""|(?P<comment>//.*|/\*.*?\*/)|(?P<bare>[^\s"'{}\[\]:,/]+)|\S"""
)
_MISSING_DIGIT = re.compile(r"(?<!\d)(?=\.)|(?<=\.)(?!\d)")  # JSON has neither .5 nor 5.
_WORD = re.compile(r"""[{\[]|"[^"\n]*"?|'[^'\n]*'?|\S+""")


class Word(NamedTuple):
    """A word as it was typed. `depth` counts the brackets that a JSON value has not closed."""

    start: int
    text: str
    depth: int = 0

    @property
    def is_json(self) -> bool:
        return self.text.startswith(("{", "["))


def words_of(text: str) -> list[Word]:
    """Find the words of a command, which may be incomplete."""
    words, at = [], 0
    while found := _WORD.search(text, at):
        at, depth = _end_of_json(text, found.start()) if found[0] in "{[" else (found.end(), 0)
        words.append(Word(found.start(), text[found.start() : at], depth))
    return words


def _end_of_json(text: str, start: int) -> tuple[int, int]:
    """Return the end of a value and its depth there. No further line can close a string."""
    depth = 0
    for token in JSON_TOKEN.finditer(text, start):
        depth += (token[0] in "{[") - (token[0] in "}]")
        if not depth or token["unclosed"]:
            return token.end(), 0
    return len(text), depth


def open_brackets(text: str) -> int:
    """Return the number of brackets that further lines must close."""
    words = words_of(text)
    return words[-1].depth if words else 0


def statements(lines: Iterable[str]) -> Iterator[str]:
    """Join the lines of each command."""
    pending, depth = [], 0
    for line in lines:
        pending.append(line)
        if not (depth := open_brackets("[" * depth + line)):
            yield "\n".join(pending)
            pending = []
    if pending:
        yield "\n".join(pending)


def split(statement: str) -> list[str]:
    """Return a command's arguments, without quotes and with strict JSON. Raises InputError."""
    return [_strict(word.text) if word.is_json else _unquoted(word) for word in words_of(statement)]


def _unquoted(word: Word) -> str:
    quote = word.text[0]
    if quote not in "'\"":
        return word.text
    if not word.text[1:].endswith(quote):
        raise InputError(f"unclosed quote {quote} at column {word.start + 1}")
    return word.text[1:-1]


def _strict(text: str) -> str:
    """Return JSON as it is, and convert JSON5."""
    try:
        try:
            DECODER.decode(text)
        except ValueError:
            return _from_json5(text)
    except RecursionError:
        raise InputError("invalid JSON: nested too deeply") from None
    return text


def _from_json5(text: str) -> str:
    import json5  # of an extra, which the other commands do not require

    try:
        unique_fields: Any = DECODER.object_pairs_hook
        parsed = json5.loads(text, object_pairs_hook=unique_fields, parse_float=FloatLiteral)
        return _with_digits(parsed)
    except ValueError as error:
        raise InputError(f"invalid JSON: {str(error).replace('<string>:', 'line ')}") from None


def _with_digits(value: object) -> str:
    """Like `json.dumps`, but keep all digits of each number, including trailing zeros."""
    if isinstance(value, FloatLiteral):
        DECODER.parse_float(value.text)  # checks the range
        return _MISSING_DIGIT.sub("0", value.text.removeprefix("+"))
    if isinstance(value, list):
        return f"[{', '.join(map(_with_digits, value))}]"
    if isinstance(value, dict):
        fields = (f"{json.dumps(name)}: {_with_digits(item)}" for name, item in value.items())
        return f"{{{', '.join(fields)}}}"
    return json.dumps(value)
