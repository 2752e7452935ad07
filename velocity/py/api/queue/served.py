"""Runs a client's call on a JobStore, and converts between its wire form and named records."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from velocity.py.api.queue.records import ClaimRequest

if TYPE_CHECKING:
    from velocity.py.api.queue.store import JobStore


def serve_call(store: JobStore, verb: str, args: Sequence[Any]) -> Any:
    if verb == "take":
        taken = store.take(ClaimRequest(*args))
        return None if taken is None else taken.to_wire()
    return getattr(store, verb)(*args)
