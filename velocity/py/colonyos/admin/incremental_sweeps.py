"""Keeps a server's retention from rereading the old records of unfinished work at every sweep.

A sweep continues where the previous one ended, and checks only the owners of what that one kept.
An occasional full sweep finds the records that were added with times in the past.
"""

from collections.abc import Callable, Iterator
from datetime import datetime
from time import monotonic
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.storage.batches import BATCH
from velocity.py.colonyos.storage.cutoff import SKEW_MAX
from velocity.py.colonyos.storage.deletion import Target
from velocity.py.colonyos.storage.removals import Sweep
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import now

FULL_SWEEP_PERIOD = 6 * 3600  # seconds
_TIME_AND_OWNER = {"processes": ("order", "processgraphid"), "logs": ("added", "processid")}
_GROUP = ("colonyname", "executortype")


class _Progress(NamedTuple):
    until: datetime
    owners: list[str]  # of the records up to that time that remain
    expiry: float  # by the monotonic clock


class IncrementalSweeps:
    """Threads may sweep different targets at once."""

    def __init__(self) -> None:
        self._progress: dict[tuple[Any, ...], _Progress] = {}

    def remove(
        self, sweep: Sweep, kept_owners: Callable[[str, list[str]], set[str]], target: Target
    ) -> Iterator[None]:
        """Like Sweep.remove_in_steps."""
        name, filter = target.collection, target.filter
        if name not in _TIME_AND_OWNER:
            yield from sweep.remove_in_steps(target)
            return
        time, owner = _TIME_AND_OWNER[name]
        key = (name, *map(filter.get, ("state", *_GROUP)))
        kept: set[str] = set()

        def select(step: Step, found: list[Document]) -> list[Document]:
            selected = target.select(step, found)
            kept.update({each[owner] for each in found} - {each[owner] for each in selected})
            return selected

        until = min(filter[time]["$lte"], now() - SKEW_MAX)
        last, expiry = self._progress.pop(key, None), monotonic() + FULL_SWEEP_PERIOD
        if last is not None and monotonic() < last.expiry:
            # Without these fields, the owner's index is used.
            old = {field: value for field, value in filter.items() if field not in _GROUP}
            for at in range(0, len(last.owners), BATCH):
                ids = last.owners[at : at + BATCH]
                kept |= kept_owners(name, ids)
                for id in set(ids) - kept:
                    owned = target._replace(filter={**old, owner: id}, select=select)
                    yield from sweep.remove_in_steps(owned)
                yield
            filter, expiry = {**filter, time: {**filter[time], "$gte": last.until}}, last.expiry
        yield from sweep.remove_in_steps(target._replace(filter=filter, select=select))
        if kept:
            self._progress[key] = _Progress(until, list(kept), expiry)
