"""Revisions that match no stored document, for a state that has already been replaced.

Without a revision, a caller that passes it on would write without its condition.
"""

from __future__ import annotations

from hashlib import blake2b

from velocity._core.document import Document, _copied


def superseded(document: Document, seed: bytes) -> Document:
    """Return a copy with such a revision. Equal seeds give equal revisions."""
    stamp = 1 + int.from_bytes(blake2b(seed, digest_size=7).digest(), "little")  # before 1973
    copy = _copied(document.id, document.to_dict(), document.version, document._times)
    return copy._as_revision(stamp)
