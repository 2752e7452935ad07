"""Applies a write by filter, with the same result and the same change events on every node.

The core does the work for each document. Python handles the ids in blocks, because one sort of them
all would hold the GIL for longer than an election timeout.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import chain, groupby, islice, repeat
from operator import attrgetter, itemgetter
from typing import Any

from velocity.py.api.backend import OpKind
from velocity.py.api.filtered_writes import EDIT_FAILURES, CompiledUpdate, FilteredWrite
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.language.arguments import has_operators

BLOCK = 1 << 15  # ids
SAMPLES = 64  # per block, to choose the bounds of the merged blocks


def write_matches(
    collection: ReplicaCollection, filter: Mapping[str, Any], update: Mapping[str, Any] | None
) -> int:
    """Update the matches in the order of their ids, or delete them if `update` is None."""
    kind: OpKind = "delete" if update is None else "edit" if has_operators(update) else "update"
    fields = collection._edit_program(update) if kind == "edit" else update
    if kind == "delete" or fields is not None:
        found = map(attrgetter("id"), chain.from_iterable(collection._match_steps(filter)))
        ids = map(itemgetter(0), groupby(chain.from_iterable(sorted_blocks(found))))  # distinct
        none = repeat(None)
        with suppress(*EDIT_FAILURES):
            ops = zip(repeat(kind), repeat(collection), ids, repeat(fields), none, none)
            return len(collection._backend.apply(ops))
    compiled = None if update is None else CompiledUpdate(collection, update, filter, None)
    return collection._write_matches(FilteredWrite(collection, filter, compiled, None))


def sorted_blocks(ids: Iterable[str]) -> Iterator[list[str]]:
    """Yield the ids in order, about BLOCK at a time."""
    rest, runs = iter(ids), []
    while run := sorted(islice(rest, BLOCK)):
        runs.append(run)
    samples = sorted(id for run in runs for id in run[:: BLOCK // SAMPLES])
    for bound in (*samples[SAMPLES::SAMPLES], None):
        block = []
        for run in runs:
            end = len(run) if bound is None else bisect(run, bound)
            block += run[:end]
            del run[:end]
        yield sorted(block)
