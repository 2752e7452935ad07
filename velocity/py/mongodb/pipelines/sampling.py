"""Selects the candidates of a leading $sample without a scan.

MongoDB does that only in a first stage, which can return expired documents and duplicates.
"""

from velocity.py.language.id_field import ID
from velocity.py.mongodb.client.errors import RejectedError
from velocity.py.mongodb.layout import Stored, unexpired
from velocity.py.mongodb.reads.source import Source

_SPARE = 2  # candidates, in case some are deleted before they are read
_IDS_MAX = 50_000
_BYTES_MAX = 2 << 20  # of the ids in a filter


def candidates(source: Source, size: int) -> Stored:
    """Return a filter for at least `size` random live documents, or for all documents."""
    wanted = size + _SPARE
    for drawn in (wanted, 4 * wanted, 64 * wanted) if wanted <= _IDS_MAX else ():
        pipeline: list[Stored] = [
            {"$sample": {"size": drawn}},
            {"$match": unexpired(source.now())},
            {"$limit": wanted},
            {"$project": {ID: 1}},
        ]
        try:
            with source.query(), source.documents.aggregate(pipeline, allowDiskUse=True) as rows:
                ids = sorted({row[ID] for row in rows})
        except RejectedError:  # MongoDB gives up if it draws the same documents too often
            continue
        if len(ids) >= size:
            return {ID: {"$in": ids}} if len("".join(ids).encode()) <= _BYTES_MAX else {}
    return {}
