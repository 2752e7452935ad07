"""Deletes many documents, and reads only what it takes to release their unique keys."""

import secrets
import time

from velocity.py.external.primitives import Change, Record
from velocity.py.external.stage import StagePool
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.definitions.dependencies import projection_for
from velocity.py.mongodb.layout import Stored, decode_record, unexpired
from velocity.py.mongodb.reads.source import IDS_MAX, Source
from velocity.py.mongodb.writes import commit
from velocity.py.mongodb.writes.unique import UniqueKeys, release


def delete_matches(stages: StagePool, source: Source, query: Stored) -> int:
    """Delete the live matches in the source's transaction, which must then call `is_current`."""
    matching = {**query, **unexpired(time.time_ns())}
    if source.definition.unique_indexes and query:
        transfer.note("the client computes the unique keys to release", "Delete fewer at a time")
        release(source, UniqueKeys(stages, source.definition).of(_key_fields(source, matching)))
    with source.call():
        if source.definition.unique_indexes and not query:
            source.keys.delete_many({}, session=source.session)
        return source.documents.delete_many(matching, session=source.session).deleted_count


def is_current(source: Source) -> bool:
    """Whether the server accepts the source's definition, which it does not check in deletions."""
    definition, absent = source.definition, secrets.token_hex(16)
    change = Change(definition.number, definition.metadata, None, {absent: 0})
    return commit.write_documents(source, change, [absent])


def _key_fields(source: Source, query: Stored) -> list[Record]:
    """Return the matches with only the fields on which unique indexes depend."""
    fields = projection_for(source.definition.unique_indexes.values())
    with source.call():
        found = source.documents.find(query, fields, batch_size=IDS_MAX + 1, session=source.session)
        return list(map(decode_record, found))
