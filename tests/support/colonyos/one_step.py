"""Checks that a method of the ColonyOS adapter makes all its changes in one atomic batch."""

from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from velocity.py.colonyos.storage.collections import LAYOUTS


def changes_of_one_step(adapter: Any, call: Callable[[], Any]) -> dict[str, set[str]]:
    """Run the call, assert that it wrote one batch, and return the changed ids by collection.

    A database without change counts has no sequence number for a batch, so there the number of
    batches is not checked.
    """
    db = adapter._data.db
    adapter._data.sequence.next()  # reserves a block of numbers, which is a separate write
    if not db.capabilities.change_count:
        before = _states(db)
        call()
        differences = {name: now ^ before[name] for name, now in _states(db).items()}
        return {name: {id for id, _ in each} for name, each in differences.items() if each}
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


def _states(db: Any) -> dict[str, set[tuple[str, int]]]:
    return {name: {(each.id, each._stamp) for each in db[name].find()} for name in LAYOUTS}
