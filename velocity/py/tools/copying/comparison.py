"""Compares the documents of a collection with those of its copy."""

import time
from collections.abc import Iterator
from itertools import islice

from velocity._core.codec import Codec
from velocity._core.document import Document
from velocity.py.api.collection import Collection

CLOCK_SKEW = 2 * 10**9  # ns; a document may expire this much earlier on one side
CODEC_USES = 1000  # a codec remembers all field names, so it is replaced after this many uses
REPORTED_MAX = 5

Pair = tuple[str, Document | None, Document | None]  # an id, the original and the copy


def pairs(source: Collection, target: Collection) -> Iterator[Pair]:
    """Yield each id that either collection has, in order.

    Strings compare by code point, which is also the order of their UTF-8.
    """
    copies = target._backend.scan(target, b"", None)
    copy = next(copies, None)
    for original in source._backend.scan(source, b"", None):
        id = original.id
        while copy is not None and copy.id < id:
            yield copy.id, None, copy
            copy = next(copies, None)
        if copy is not None and copy.id == id:
            yield id, original, copy
            copy = next(copies, None)
        else:
            yield id, original, None
    while copy is not None:
        yield copy.id, None, copy
        copy = next(copies, None)


class Comparison:
    """Compares exactly: `1` differs from `1.0`, and the order of fields and time zones count."""

    def __init__(self, keeps_modified: bool) -> None:
        self._step = 1 if keeps_modified else 2  # over the creation, modification and expiry times
        self._codec, self._uses = Codec(), 0

    def difference(self, original: Document | None, copy: Document | None) -> str | None:
        """Describe how a copy differs, or return None if it is equal or about to expire."""
        if original is None or copy is None:
            only = copy if original is None else original
            if only is None or 0 < only._times[2] <= time.time_ns() + CLOCK_SKEW:
                return None
            return "is missing" if copy is None else "is not in the source"
        if original.version != copy.version:
            return f"has version {copy.version} instead of {original.version}"
        if original._times[:: self._step] != copy._times[:: self._step]:
            return "has a different creation, modification or expiry time"
        self._uses += 1
        if not self._uses % CODEC_USES:
            self._codec = Codec()
        encode = self._codec.encode
        same = encode(original.to_dict()) == encode(copy.to_dict())
        return None if same else "has different fields"

    def differences(self, compared: Iterator[Pair]) -> str:
        """Describe the first differences, or return "" if there are none."""
        found = (
            f"document {id!r:.80} {difference}"
            for id, original, copy in compared
            if (difference := self.difference(original, copy))
        )
        return "; ".join(islice(found, REPORTED_MAX))
