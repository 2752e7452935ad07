"""The baselines: what a program would use instead of a database.

A dict of dicts holds documents that are ready to use, but not protected from modification. A dict
of msgpack bytes decodes a document on each read and encodes it on each write. Neither checks types,
tracks versions, takes locks or writes to disk.
"""

from bench.harness.data import Fields, document, document_id
from bench.harness.packing import pack, unpack

PLAIN, PACKED = "dict of dicts", "dict + msgpack"

Plain = dict[str, Fields]
Packed = dict[str, bytes]


def plain_documents(count: int) -> Plain:
    return {document_id(number): document(number) for number in range(count)}


def packed_documents(count: int) -> Packed:
    return {document_id(number): pack(document(number)) for number in range(count)}


def update_packed(documents: Packed, document_id: str, changes: Fields) -> None:
    fields = unpack(documents[document_id])
    fields.update(changes)
    documents[document_id] = pack(fields)


def swap_packed(documents: Packed, document_id: str, expected: Fields, value: Fields) -> bool:
    """Compare and swap some fields, without the lock that threads would need."""
    fields = unpack(documents[document_id])
    for name in expected:
        if fields.get(name) != expected[name]:
            return False
    fields.update(value)
    documents[document_id] = pack(fields)
    return True
