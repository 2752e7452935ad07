"""Reads JSON.

JSON values may be on one line each, span several lines, or be the items of an array.
"""

import json
import re
from collections.abc import Iterator
from itertools import count
from typing import Any

from velocity.py.tools.formats.conversion import Literal, NeedsText, duplicate_field, is_rounded
from velocity.py.tools.formats.errors import CorruptInputError, InputError, not_found
from velocity.py.tools.formats.json_text import is_out_of_float_range
from velocity.py.tools.formats.limits import table_advice, too_deep
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.stored_size import LARGE, JsonSize

VALUE_MAX = 1 << 27  # characters per value: enough for a 16 MiB document in any notation

_TOKEN_MAX = 16  # an error this close to the end of the window may be an incomplete token
_DIGITS_MAX = 100  # of an integer that is converted, which takes quadratic time
_AS_WRITTEN = json.JSONDecoder(parse_float=Literal, parse_int=Literal)
_SPACE = re.compile(r"[\s\ufeff]*")
_NUMBER_END = re.compile(r"[-+.eE\d]*\Z")


def values(
    text: Iterator[str], table: str | None, notes: Notes, needs_text: NeedsText | None = None
) -> Iterator[tuple[int, Any]]:
    """Yield each value, or each item of its list `table`, with its line number."""
    return _Json(text, table, notes, needs_text).values()


class _Json:
    """Reads a file through a sliding window that grows to hold one value."""

    def __init__(
        self, text: Iterator[str], table: str | None, notes: Notes, needs_text: NeedsText | None
    ) -> None:
        self._needs_text = needs_text
        self._rounded: list[str] = []  # the literals of the current value that a float rounds
        self._source = text
        self._broken = ""  # the error that ended the text early
        self._table = table
        self._notes = notes
        self._decoder = json.JSONDecoder(
            object_pairs_hook=self._object, parse_float=self._float, parse_int=self._integer
        )
        self._problem: InputError | None = None  # of the current value, whose syntax may be valid
        self._text = ""
        self._at = 0  # the read position in `_text`
        self._line = 1  # the line number at that position

    def values(self) -> Iterator[tuple[int, Any]]:
        while True:
            array = False
            try:
                while self._next():
                    array = self._text[self._at] == "["
                    for _ in self._members("]") if array else [None]:
                        yield from self._documents()
                return
            except InputError as error:
                if array or self._broken:
                    yield self._line, CorruptInputError(str(error))
                    return
                yield self._line, error
            first, has_more = self._line, self._next_object()
            if self._line > first + 1:
                self._notes.add(
                    "after invalid JSON, everything up to the next line that starts with '{' is "
                    f"skipped, such as lines {first} to {self._line - 1}",
                    "skipped",
                )
            if not has_more:
                if self._broken:
                    yield self._line, CorruptInputError(self._broken)
                return

    def _next_object(self) -> bool:
        """Skip invalid input up to the next line that starts an object. Return False at the end."""
        while (at := self._text.find("\n{", self._at)) < 0:
            self._move(max(self._at, len(self._text) - 1))
            if not self._fill():
                return False
        self._move(at + 1)
        return True

    def _documents(self) -> Iterator[tuple[int, Any]]:
        """Yield the next value, or the items of its list, which may be larger than memory."""
        if self._table is None:
            yield self._value()
            return
        line, lists, found = self._line, [], False
        if not self._starts_with("{"):
            self._value()
        else:
            for _ in self._members("}"):
                name = self._name()
                if not self._starts_with("["):
                    self._value()
                    continue
                found |= name == self._table
                for index in self._members("]"):
                    item = self._value()
                    if not index and isinstance(item[1], dict):
                        lists.append(name)
                    if name == self._table:
                        yield item
        if not found:
            yield line, not_found("list", self._table, lists)

    def _members(self, closing: str) -> Iterator[int]:
        """Step through an array or object. The caller reads one member at each step."""
        self._move(self._at + 1)
        if self._take(closing):
            return
        for index in count():
            if not self._next():
                raise self._unreadable("", self._at)
            yield index
            if self._take(closing):
                return
            if not self._take(","):
                raise self._unreadable("missing comma", self._at)

    def _name(self) -> Any:
        if not self._starts_with('"'):
            raise self._unreadable("expected a name in double quotes", self._at)
        name = self._value()[1]
        if not self._take(":") or not self._next():
            raise self._unreadable("missing colon", self._at)
        return name

    def _starts_with(self, character: str) -> bool:
        return self._next() and self._text[self._at] == character

    def _take(self, character: str) -> bool:
        there = self._starts_with(character)
        if there:
            self._move(self._at + 1)
        return there

    def _value(self) -> tuple[int, Any]:
        """Return the next value, or the InputError for it. Raises InputError if it has no end."""
        while True:
            self._problem = None
            self._rounded.clear()
            try:
                value, end = self._decoder.raw_decode(self._text, self._at)
                is_closed = self._text[end - 1] in '}]"'
                if is_closed or not _NUMBER_END.match(self._text, end) or not self._fill():
                    break
            except json.JSONDecodeError as error:
                near_end = error.pos > len(self._text) - _TOKEN_MAX
                if not (near_end or error.msg.startswith("Unterminated")) or not self._fill():
                    raise self._unreadable(error.msg, error.pos) from None
            except RecursionError:
                raise too_deep() from None
            if len(self._text) - self._at > LARGE and self._text[self._at] in "[{":
                self._fill_large()
        if self._needs_text and isinstance(value, dict):
            self._restore_text(value, self._needs_text)
        if self._rounded:
            self._notes.rounded(self._rounded[0])
        line = self._line
        self._move(end)
        return line, self._problem or value

    def _restore_text(self, fields: dict[str, Any], needs_text: NeedsText) -> None:
        if names := [
            name for name, each in fields.items() if type(each) is float and needs_text(name)
        ]:
            written = _AS_WRITTEN.raw_decode(self._text, self._at)[0]
            for name in names:
                fields[name] = written[name]
                if written[name] in self._rounded:
                    self._rounded.remove(written[name])

    def _object(self, pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        fields = dict(pairs)
        if len(fields) != len(pairs):
            self._problem = self._problem or duplicate_field(pairs)
        return fields

    def _float(self, literal: str) -> float:
        number = float(literal)
        if is_out_of_float_range(literal, number):
            size = "large" if number else "small"
            self._problem = self._problem or InputError(f"{literal:.80} is too {size} for a float")
        elif is_rounded(literal, number):
            self._rounded.append(literal)
        return number

    def _integer(self, literal: str) -> int:
        if len(literal) <= _DIGITS_MAX:
            return int(literal)
        self._problem = self._problem or InputError(
            f"integers must be between -2**63 and 2**63-1, got one of {len(literal):,} characters. "
            "Store larger values as strings"
        )
        return 0

    def _next(self) -> bool:
        """Skip white space. Returns whether anything follows."""
        while True:
            space = _SPACE.match(self._text, self._at)
            assert space is not None
            self._move(space.end())
            if self._at < len(self._text):
                return True
            if not self._fill():
                if self._broken:
                    raise InputError(self._broken)
                return False

    def _move(self, at: int) -> None:
        self._line += self._text.count("\n", self._at, at)
        self._at = at

    def _read(self) -> str | None:
        """Return the next chunk, or None where the readable text ends."""
        try:
            return next(self._source, None)
        except CorruptInputError as error:
            self._broken = str(error)
            return None

    def _fill(self) -> bool:
        """Double the window, so that a long value is parsed only a few times."""
        held = len(self._text) - self._at
        _check_length(held)
        parts, size = [self._text[self._at :]], 0
        while size <= held and (piece := self._read()) is not None:
            parts.append(piece)
            size += len(piece)
        if size:
            self._text, self._at = "".join(parts), 0
        return size > 0

    def _fill_large(self) -> None:
        """Extend the window to the end of an array or object. Raises InputError if too large."""
        parts, size = [self._text[self._at :]], JsonSize()
        held, has_ended = len(parts[0]), size.ends_in(parts[0][1:])
        try:
            while not has_ended and (piece := self._read()) is not None:
                parts.append(piece)
                held += len(piece)
                _check_length(held)
                has_ended = size.ends_in(piece)
        finally:
            self._text, self._at = "".join(parts), 0

    def _unreadable(self, why: str, at: int) -> InputError:
        """Return a syntax error that quotes the text at position `at`."""
        if self._broken:
            return InputError(self._broken)
        excerpt = self._text[at : at + 30].split("\n")[0]
        if not excerpt or why.startswith("Unterminated"):
            return InputError("invalid JSON: the document is incomplete")
        if at == self._at and excerpt[0] == "]":
            return InputError("invalid JSON: expected a document before ']'")
        if at == self._at and why == "Expecting value":
            return InputError(f"invalid JSON: a document must start with '{{', got {excerpt!r}")
        lines = self._text.count("\n", self._at, at)
        where = f" in line {self._line + lines}" if lines else ""
        return InputError(f"invalid JSON: {why.removesuffix(' at')}{where}, at {excerpt!r}")


def _check_length(characters: int) -> None:
    if characters > VALUE_MAX:
        raise InputError(
            f"the document has more than {VALUE_MAX >> 20} million characters. {table_advice()}"
        )
