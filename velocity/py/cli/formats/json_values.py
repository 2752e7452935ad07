"""JSON as people save it, and msgpack.

JSON values stand a line each, over several lines or in an array.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Iterator
from typing import Any

from velocity.py.cli.common.errors import DamageError, InputError
from velocity.py.cli.common.json_text import DECODER
from velocity.py.cli.formats.streams import Text, chunks_of, missing_library

VALUE_MAX = 1 << 28  # characters of one value: a document of 16 MiB, however it is written

_TOKEN_MAX = 16  # characters of a number's sign or a name that may be cut, but for strings
_SPACE = re.compile(r"[\s\ufeff]*")


def values(text: Text) -> Iterator[tuple[int, Any]]:
    """Each value with the number of its line."""
    return _Json(text).values()


def decoded(data: bytes, otherwise: str) -> str:
    """Decode text from a pipe: UTF-16 or UTF-32 if it looks so, else the terminal's encoding."""
    encoding = json.detect_encoding(data)
    return data.decode(otherwise if encoding == "utf-8" else encoding)


class _Json:
    """Reads a file through a window of text that is as large as one value needs."""

    def __init__(self, text: Text) -> None:
        self._source = text
        self._text = ""
        self._at = 0  # what is before it was read
        self._line = 1  # of that place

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
                    yield self._line, DamageError(str(error))
                    return
                yield self._line, error
            if not self._next_object():
                if self._source.broken:
                    yield self._line, DamageError(self._source.broken)
                return

    def _next_object(self) -> bool:
        """Go on behind what cannot be read, at the next line that begins an object."""
        while (at := self._text.find("\n{", self._at)) < 0:
            self._move(max(self._at, len(self._text) - 1))
            if not self._fill():
                return False
        self._move(at + 1)
        return True

    def _items(self) -> Iterator[tuple[int, Any]]:
        """The items of an array, which may be larger than memory."""
        self._move(self._at + 1)
        if self._take("]"):
            return
        while self._next():
            yield self._value()
            if self._take("]"):
                return
            if not self._take(","):
                raise self._unreadable("a comma is missing", self._at)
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
                raise InputError("not JSON: nested too deeply") from None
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
        """Read as much again as the window holds, so that a long value is not parsed too often."""
        held = len(self._text) - self._at
        if held > VALUE_MAX:
            raise InputError(f"a document of more than {VALUE_MAX >> 20} million characters")
        parts, size = [self._text[self._at :]], 0
        while size <= held and (piece := self._source.read()) is not None:
            parts.append(piece)
            size += len(piece)
        if size:
            self._text, self._at = "".join(parts), 0
        return size > 0

    def _unreadable(self, why: str, at: int) -> InputError:
        """Says what stands there, which is what one looks for."""
        if self._source.broken:
            return InputError(self._source.broken)
        there = self._text[at : at + 30].split("\n")[0]
        if not there or why.startswith("Unterminated"):
            return InputError("not JSON: the text ends inside a document")
        if at == self._at and there[0] == "]":
            return InputError("not JSON: a document is missing between ',' and ']'")
        if at == self._at and why == "Expecting value":
            return InputError(f"not JSON: a document begins with {{, not with {there!r}")
        lines = self._text.count("\n", self._at, at)
        where = f" in line {self._line + lines}" if lines else ""
        return InputError(f"not JSON: {why}{where}, at {there!r}")


def msgpack() -> Any:
    try:
        import msgpack
    except ImportError:
        raise missing_library("--format msgpack", "msgpack") from None
    return msgpack


def packed(file: io.BufferedReader) -> Iterator[tuple[int, Any]]:
    """Each object of a msgpack file with its number."""
    unknown: list[int] = []  # types of extensions in an object
    objects = msgpack().Unpacker(
        raw=False, ext_hook=lambda code, _: unknown.append(code), timestamp=3
    )
    number, size, whole = 0, 0, 0
    for chunk in chunks_of(file):
        if not size and chunk.startswith((b"{", b"[")):
            yield 1, DamageError("not msgpack but JSON: leave out --format msgpack")
            return
        size += len(chunk)
        objects.feed(chunk)
        while True:
            try:
                item = next(objects)
            except StopIteration:
                break
            except (ValueError, TypeError) as error:
                yield number + 1, DamageError(f"not msgpack: {error}")
                return
            number, whole = number + 1, objects.tell()
            if unknown:
                item = InputError(f"an extension type {unknown[0]}, which documents do not have")
                unknown.clear()
            yield number, item
    if whole != size:
        yield number + 1, DamageError("not msgpack: the file ends inside an object")
