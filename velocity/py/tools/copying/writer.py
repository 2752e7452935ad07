"""Writes documents to the target, in batches that are bounded in count and in bytes."""

from collections.abc import Iterator, Mapping

from velocity._core.document import Document
from velocity._core.engine import make_documents
from velocity._core.errors import UniqueError
from velocity.py.api.collection import Collection

BATCH_BYTES = 512 << 10
READ_MAX = 500  # documents in one read by id
SPLITS_MAX = 32  # of one batch, in search of the documents that violate a unique index

Sizes = dict[str, int]  # the approximate size of a document in bytes, by its id


def deletion(id: str) -> Document:
    """Return an expired document, which `Backend.load` treats as a deletion."""
    return make_documents([(id, {}, 1, 1, 1, 1)])[0]


def read_batches(sizes: Mapping[str, int]) -> Iterator[list[str]]:
    """Split ids into groups whose documents can be read at once. `sizes` may change meanwhile."""
    ids: list[str] = []
    total = 0
    for id, size in list(sizes.items()):
        if ids and (len(ids) == READ_MAX or total + size > BATCH_BYTES):
            yield ids
            ids, total = [], 0
        ids.append(id)
        total += size
    if ids:
        yield ids


def store(target: Collection, documents: list[Document]) -> list[Document]:
    """Write a batch. Return the documents that a unique index rejects, which are deleted instead.

    The source has no duplicates, so a conflict means that a value has moved, and that its previous
    holder is outdated in the target. Deleting the batch's old documents breaks any cycle of such
    moves, and a later attempt succeeds once the other holders are written.
    """
    load = target._backend.load
    try:
        load(target, documents)
        return []
    except UniqueError:
        load(target, [deletion(each.id) for each in documents])
    rejected: list[Document] = []
    parts, splits = [documents], 0
    while parts:
        part = parts.pop()
        try:
            load(target, part)
        except UniqueError:
            if len(part) == 1 or splits == SPLITS_MAX:
                rejected += part
            else:
                parts += part[len(part) // 2 :], part[: len(part) // 2]
                splits += 1
    return rejected
