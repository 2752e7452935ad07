"""Applies a write by filter, with the same result and the same change events on every node.

The core does the work for each document.
"""

from collections.abc import Mapping
from contextlib import suppress
from itertools import chain, groupby, repeat
from operator import attrgetter, itemgetter
from typing import Any

from velocity.py.api.backend import OpKind
from velocity.py.api.writes.filtered_writes import EDIT_FAILURES, CompiledUpdate, FilteredWrite
from velocity.py.cluster.state.collections import ReplicaCollection
from velocity.py.language.arguments import has_operators
from velocity.py.values.sorting import in_order


def write_matches(
    collection: ReplicaCollection, filter: Mapping[str, Any], update: Mapping[str, Any] | None
) -> int:
    """Update the matches in the order of their ids, or delete them if `update` is None."""
    kind: OpKind = "delete" if update is None else "edit" if has_operators(update) else "update"
    fields = collection._edit_program(update) if kind == "edit" else update
    if kind == "delete" or fields is not None:
        found = map(attrgetter("id"), chain.from_iterable(collection._match_steps(filter)))
        ids = map(itemgetter(0), groupby(in_order(found)))  # distinct
        none = repeat(None)
        with suppress(*EDIT_FAILURES):
            ops = zip(repeat(kind), repeat(collection), ids, repeat(fields), none, none)
            return len(collection._backend.apply(ops))
    compiled = None if update is None else CompiledUpdate(collection, update, filter, None)
    return collection._write_matches(FilteredWrite(collection, filter, compiled, None))
