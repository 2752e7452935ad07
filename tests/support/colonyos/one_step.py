"""Checks that a method of the ColonyOS adapter makes all its changes in one atomic batch."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from velocity.py.colonyos.storage.collections import LAYOUTS


def changes_of_one_step(adapter: Any, call: Callable[[], Any]) -> dict[str, set[str]]:
    """Run the call, assert that it wrote one batch, and return the changed ids by collection."""
    db = adapter._data.db
    adapter._data.sequence.next()  # reserves a block of numbers, which is a separate write
    with ExitStack() as stack:
        watches = {name: stack.enter_context(db[name].watch()) for name in LAYOUTS}
        call()
        changed: dict[str, set[str]] = {}
        sequences = set()
        for name, watch in watches.items():
            while (event := watch.next(timeout=0)) is not None:
                changed.setdefault(name, set()).add(event.id)
                sequences.add(event.sequence)
    assert len(sequences) <= 1, f"several batches: {changed}"
    return changed
