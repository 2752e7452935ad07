"""Finds the documents outside a batch that hold unique keys which the batch writes.

A commit checks only the keys of a batch's final state. The embedded engine checks each operation in
turn, and does the same in a stage that also has these documents.
"""

import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from velocity._core.errors import VelocityError
from velocity.py.api.backend import Op
from velocity.py.external.pending import definition_of
from velocity.py.external.primitives import CatalogEntry, Record
from velocity.py.external.reads import live
from velocity.py.external.stage import StagePool
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.writes.unique import UniqueKeys, holder_ids
from velocity.py.values.clock import fixed_time


def outside(
    stages: StagePool, source: Source, stored: Mapping[str, Record], batch: Sequence[Op]
) -> dict[str, Record]:
    """Return the holders in one collection. `stored` has its records that the batch touches."""
    definition = source.definition
    if not definition.unique_indexes or sum(_is_write(op) for op in batch) < 2:
        return {}
    ops = [op for op in batch if op[1]._number == definition.number]
    states = _states(stages, definition.entry, live(stored.values()), filter(_is_write, ops))
    keys = UniqueKeys(stages, definition).of(states)
    ids = set(holder_ids(source, {key.digest for key in keys}).values()) - {op[2] for op in ops}
    return {record.id: record for record in source.read(list(ids))} if ids else {}


def _is_write(op: Op) -> bool:
    kind, _, _, fields, *_ = op
    return fields is not None or kind.startswith("delete")


def _states(
    stages: StagePool, entry: CatalogEntry, records: list[Record], ops: Iterable[Op]
) -> list[Record]:
    """Return the document after each write, under an id of its own, up to the first error."""
    states: list[Record] = []
    with stages.stage() as stage, fixed_time(time.time_ns()), suppress(VelocityError):
        staged = stage.collection(entry.name, definition_of(entry), records)
        for kind, _, id, fields, ttl, *_ in ops:
            assert id is not None
            stage.engine.apply([(kind, staged, id, fields, ttl, None)])
            if (document := staged.get(id)) is not None:
                states.append(Record(str(len(states)), document.to_dict(), 1, 1, 1, 0))
    return states
