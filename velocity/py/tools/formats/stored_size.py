"""Estimates the stored size of a large value without building it, which would take long.

The estimates are lower bounds. A value takes one byte, a name one, and a list or object two more.
A float takes eight more, and a string its length. Wrappers such as {"$time": ...} take less.
"""

from array import array
from collections.abc import Iterable
from itertools import accumulate, compress, repeat
from operator import not_
from typing import Any

from velocity.py.tools.formats.limits import DOCUMENT_MAX, too_large_for_one

LARGE = 1 << 20  # characters or bytes of a value whose size is worth estimating

_JSON_MAX = DOCUMENT_MAX + (1 << 18)  # with a margin for names that are split between two chunks
_STEPS = bytes.maketrans(b"[{]}", b"\1\1\xff\xff")  # changes of the depth, as signed bytes
_NOT_BRACKETS = bytes(set(range(256)) - set(b"[{]}"))


class JsonSize:
    """Follows the text of an array or object, from after its opening bracket."""

    def __init__(self) -> None:
        self._size, self._depth = 0, 1
        self._carried = ""  # the quote of an open string, and the backslash of an open escape
        self._has_wrappers = False

    def ends_in(self, chunk: str) -> bool:
        """Return whether the value ends in the next chunk. Raises InputError if it is too large."""
        text = (self._carried + chunk).replace("\\\\", "_").replace('\\"', "_")
        parts = text.split('"')
        self._carried = '"' * (len(parts) % 2 == 0) + "\\" * text.endswith("\\")
        syntax = "".join(parts[::2])
        steps = array("b", syntax.encode("ascii", "ignore").translate(_STEPS, _NOT_BRACKETS))
        if 0 in accumulate(steps, initial=self._depth):
            return True
        self._depth += sum(steps)
        wrappers = text.count('"$')
        self._has_wrappers |= wrappers > 0
        self._size += syntax.count(",") + syntax.count(":") + 8 * syntax.count(".")
        self._size += 2 * (syntax.count("[") + syntax.count("{")) - 3 * wrappers
        if not self._has_wrappers:
            are_names = map(str.startswith, map(str.lstrip, [*parts[2::2], ""]), repeat(":"))
            length = sum(compress(map(len, parts[1::2]), map(not_, are_names)))
            self._size += max(0, length - 5 * text.count("\\"))
        if self._size > _JSON_MAX:
            raise too_large_for_one()
        return False


def check_msgpack(msgpack: Any, data: bytearray) -> None:
    """Raise InputError if an encoded value is too large, and ValueError if it is invalid."""
    size = 0

    def add(items: Iterable[Any]) -> None:
        nonlocal size
        size += 2
        for item in items:
            size += 9 if type(item) is float else 1 + len(item) if type(item) is bytes else 1
        if size > DOCUMENT_MAX:
            raise too_large_for_one()

    def add_object(fields: Iterable[tuple[Any, Any]]) -> None:
        nonlocal size
        pairs = list(fields)
        if not pairs:
            add(pairs)
        elif not (type(pairs[0][0]) is bytes and pairs[0][0].startswith(b"$")):
            size += len(pairs)
            add([value for _, value in pairs])

    try:
        msgpack.unpackb(
            data,
            raw=True,
            strict_map_key=False,
            list_hook=add,
            object_pairs_hook=add_object,
            max_array_len=DOCUMENT_MAX,
            max_map_len=DOCUMENT_MAX // 2,
        )
    except ValueError as error:
        if "exceeds max_" not in str(error):
            raise
        raise too_large_for_one() from None
