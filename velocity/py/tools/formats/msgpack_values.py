"""Reads msgpack: consecutive objects, or arrays of them."""

import io
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from velocity.py.tools.formats.conversion import object_of
from velocity.py.tools.formats.errors import CorruptInputError, InputError, library, not_found
from velocity.py.tools.formats.limits import ENCODED_MAX, YEARS, too_large_for_one
from velocity.py.tools.formats.notes import Notes
from velocity.py.tools.formats.spelling import option
from velocity.py.tools.formats.stored_size import LARGE, check_msgpack
from velocity.py.tools.formats.streams import CHUNK

_MAPS = (*range(0x80, 0x90), 0xDE, 0xDF)  # first bytes
_ARRAYS = (*range(0x90, 0xA0), 0xDC, 0xDD)


def msgpack() -> Any:
    return library("msgpack", option("format", "msgpack"))


def is_msgpack(start: bytes) -> bool:
    """Return whether a file starts with a map, or with an array of maps."""
    if start[:1] and start[0] in _ARRAYS:
        start = start[{0xDC: 3, 0xDD: 5}.get(start[0], 1) :]
        return len(start) > 1 and start[0] in _MAPS and (start[0] > 0x8F or 0xA0 <= start[1] < 0xC0)
    return bool(start) and start[0] in _MAPS


def values(file: io.BufferedReader, table: str | None, notes: Notes) -> Iterator[tuple[int, Any]]:
    """Yield each object, or each item of its list `table`, with its number.

    Raises CorruptInputError.
    """
    if file.peek(1).startswith((b"{", b"[")):
        raise CorruptInputError(
            f"the file looks like JSON, not msgpack. Use {option('format', 'json')}"
        )
    return enumerate(_Objects(file, notes).values(table), 1)


class _Objects:
    """Finds the end of an object before it decodes it. A declared size then cannot exceed the data,
    and an invalid object does not hide the next."""

    def __init__(self, file: io.BufferedReader, notes: Notes) -> None:
        self._msgpack = msgpack()
        self._file = file
        self._notes = notes
        self._scanner = self._msgpack.Unpacker(max_buffer_size=2 * ENCODED_MAX)
        self._data = bytearray()  # from the start of the current object

    def values(self, table: str | None) -> Iterator[Any]:
        while self._data or self._fill():
            for _ in range(self._array_length()) if self._data[0] in _ARRAYS else [0]:
                yield from [self._value()] if table is None else self._items_of(table)

    def _items_of(self, table: str) -> Iterator[Any]:
        """Yield the items of a list in the next object, which may be larger than memory."""
        lists, found = [], False
        if not self._starts_with(_MAPS):
            self._value()
        else:
            for _ in range(self._scan(self._scanner.read_map_header)[0]):
                name = self._value()
                if not self._starts_with(_ARRAYS):
                    self._scan(self._scanner.skip)
                    continue
                found |= name == table
                for index in range(self._array_length()):
                    if not index and self._starts_with(_MAPS):
                        lists.append(name)
                    if name == table:
                        yield self._value()
                    else:
                        self._scan(self._scanner.skip)
        if not found:
            yield not_found("list", table, lists)

    def _starts_with(self, first_bytes: tuple[int, ...]) -> bool:
        return bool(self._data or self._fill()) and self._data[0] in first_bytes

    def _array_length(self) -> int:
        return int(self._scan(self._scanner.read_array_header)[0])

    def _value(self) -> Any:
        """Return the next object, or the InputError for it."""
        data = self._scan(self._scanner.skip)[1]
        try:
            if len(data) > LARGE:
                check_msgpack(self._msgpack, data)
            return self._msgpack.unpackb(
                data,
                strict_map_key=False,
                ext_hook=_unsupported,
                list_hook=self._list,
                object_pairs_hook=self._object,
            )
        except InputError as error:
            return error
        except (ValueError, TypeError) as error:
            return InputError(f"invalid msgpack: {error}")

    def _scan(self, step: Callable[[], Any]) -> tuple[Any, bytearray]:
        """Run a method of the scanner. Return its result, and the bytes that it consumed."""
        start = self._scanner.tell()
        while True:
            try:
                result = step()
                break
            except self._msgpack.OutOfData:
                if len(self._data) > ENCODED_MAX:
                    raise CorruptInputError(str(too_large_for_one())) from None
                if not self._fill():
                    raise CorruptInputError(
                        "invalid msgpack: the file ends inside an object"
                    ) from None
            except ValueError as error:
                reason = str(error) or "unknown type or nested too deeply"  # these have no text
                raise CorruptInputError(f"invalid msgpack: {reason}") from None
        size = self._scanner.tell() - start
        data = self._data[:size]
        del self._data[:size]
        return result, data

    def _fill(self) -> bool:
        chunk = self._file.read1(CHUNK)
        self._data += chunk
        self._scanner.feed(chunk)
        return bool(chunk)

    def _list(self, items: list[Any]) -> list[Any]:
        timestamp = self._msgpack.Timestamp
        if timestamp not in map(type, items):
            return items
        return [self._datetime(item) if type(item) is timestamp else item for item in items]

    def _object(self, pairs: Iterable[tuple[Any, Any]]) -> dict[str, Any]:
        fields = object_of(list(pairs))  # msgpack without its extension passes a generator
        return dict(zip(fields, self._list(list(fields.values()))))

    def _datetime(self, timestamp: Any) -> Any:
        if timestamp.nanoseconds % 1000:
            self._notes.nanoseconds()
        try:
            return timestamp.to_datetime()
        except OverflowError, ValueError:
            seconds = timestamp.seconds
            raise InputError(f"a datetime must be {YEARS}, got {seconds} s since 1970") from None


def _unsupported(code: int, data: bytes) -> None:
    raise InputError(f"unsupported msgpack extension type {code}")
