"""Reads JSON and msgpack.

JSON values may be on one line each, span several lines, or be the items of an array.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Iterator
from typing import Any

from velocity.py.cli.common.errors import CorruptInputError, InputError
from velocity.py.cli.common.json_text import DECODER
from velocity.py.cli.formats.streams import Text, chunks_of, missing_library

VALUE_MAX = 1 << 28  # characters per value: enough for a 16 MiB document in any notation

_TOKEN_MAX = 16  # an error this close to the end of the window may be an incomplete token
_SPACE = re.compile(r"[\s\ufeff]*")


def values(text: Text) -> Iterator[tuple[int, Any]]:
    """Yield each value with its line number."""
    return _Json(text).values()


def decoded(data: bytes, otherwise: str) -> str:
    """Decode text from a pipe as UTF-16 or UTF-32 if detected, else in the encoding `otherwise`."""
    encoding = json.detect_encoding(data)
    return data.decode(otherwise if encoding == "utf-8" else encoding)


class _Json:
    """Reads a file through a sliding window that grows to hold one value."""

    def __init__(self, text: Text) -> None:
        self._source = text
        self._text = ""
        self._at = 0  # the read position in `_text`
        self._line = 1  # the line number at that position

    def values(self) -> Iterator[tuple[int, Any]]:
        while True:
            array = False
            try:
                while self._next():
                    if array := self._text[self._at] == "[":
                        yield from self._items()
                    else:
                        yield self._value()
                return
            except InputError as error:
                if array or self._source.broken:
                    yield self._line, CorruptInputError(str(error))
                    return
                yield self._line, error
            if not self._next_object():
                if self._source.broken:
                    yield self._line, CorruptInputError(self._source.broken)
                return

    def _next_object(self) -> bool:
        """Skip invalid input up to the next line that starts an object. Return False at the end."""
        while (at := self._text.find("\n{", self._at)) < 0:
            self._move(max(self._at, len(self._text) - 1))
            if not self._fill():
                return False
        self._move(at + 1)
        return True

    def _items(self) -> Iterator[tuple[int, Any]]:
        """Yield the items of an array, which may be larger than memory."""
        self._move(self._at + 1)
        if self._take("]"):
            return
        while self._next():
            yield self._value()
            if self._take("]"):
                return
            if not self._take(","):
                raise self._unreadable("missing comma", self._at)
        raise self._unreadable("", self._at)

    def _take(self, character: str) -> bool:
        there = self._next() and self._text[self._at] == character
        if there:
            self._move(self._at + 1)
        return there

    def _value(self) -> tuple[int, Any]:
        while True:
            try:
                value, end = DECODER.raw_decode(self._text, self._at)
                if end < len(self._text) or self._text[end - 1] in '}]"' or not self._fill():
                    break
            except json.JSONDecodeError as error:
                near_end = error.pos > len(self._text) - _TOKEN_MAX
                if not (near_end or error.msg.startswith("Unterminated")) or not self._fill():
                    raise self._unreadable(error.msg, error.pos) from None
            except RecursionError:
                raise InputError("invalid JSON: nested too deeply") from None
        line = self._line
        self._move(end)
        return line, value

    def _next(self) -> bool:
        """Skip white space. Returns whether anything follows."""
        while True:
            space = _SPACE.match(self._text, self._at)
            assert space is not None
            self._move(space.end())
            if self._at < len(self._text):
                return True
            if not self._fill():
                if self._source.broken:
                    raise InputError(self._source.broken)
                return False

    def _move(self, at: int) -> None:
        self._line += self._text.count("\n", self._at, at)
        self._at = at

    def _fill(self) -> bool:
        """Double the window, so that a long value is parsed only a few times."""
        held = len(self._text) - self._at
        if held > VALUE_MAX:
            raise InputError(f"the document has more than {VALUE_MAX >> 20} million characters")
        parts, size = [self._text[self._at :]], 0
        while size <= held and (piece := self._source.read()) is not None:
            parts.append(piece)
            size += len(piece)
        if size:
            self._text, self._at = "".join(parts), 0
        return size > 0

    def _unreadable(self, why: str, at: int) -> InputError:
        """Return a syntax error that quotes the text at position `at`."""
        if self._source.broken:
            return InputError(self._source.broken)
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


def msgpack() -> Any:
    try:
        import msgpack
    except ImportError:
        raise missing_library("--format msgpack", "msgpack") from None
    return msgpack


def packed(file: io.BufferedReader) -> Iterator[tuple[int, Any]]:
    """Yield each object of a msgpack file with its number."""
    unknown: list[int] = []  # the extension types in the current object
    objects = msgpack().Unpacker(
        raw=False, ext_hook=lambda code, _: unknown.append(code), timestamp=3
    )
    number, size, consumed = 0, 0, 0
    for chunk in chunks_of(file):
        if not size and chunk.startswith((b"{", b"[")):
            yield (
                1,
                CorruptInputError("the file looks like JSON, not msgpack. Omit --format msgpack"),
            )
            return
        size += len(chunk)
        objects.feed(chunk)
        while True:
            try:
                item = next(objects)
            except StopIteration:
                break
            except (ValueError, TypeError) as error:
                reason = str(error) or "unknown type or nested too deeply"  # these have no text
                yield number + 1, CorruptInputError(f"invalid msgpack: {reason}")
                return
            number, consumed = number + 1, objects.tell()
            if unknown:
                item = InputError(f"unsupported msgpack extension type {unknown[0]}")
                unknown.clear()
            yield number, item
    if consumed != size:
        yield number + 1, CorruptInputError("invalid msgpack: the file ends inside an object")
