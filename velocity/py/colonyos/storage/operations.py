"""Operations: work that takes several transactions, and is finished even after a crash.

An operation is a record with a kind and arguments, and the function of that kind. The function may
be run again from its start, and by several threads at once. Each of its steps checks that the
record still exists, so a runner that has stalled changes nothing after another has finished.
"""

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from functools import partial
from time import monotonic
from typing import Any

from velocity._core.document import Document
from velocity._core.engine import before_commit_wait
from velocity._core.errors import MemoryLimitError, StorageError, VelocityError
from velocity._core.loggers import child_logger
from velocity.py.api.writes.outcomes import finishing
from velocity.py.colonyos.identifiers import random_id
from velocity.py.colonyos.storage.holds import Hold, add_hold, release_hold
from velocity.py.colonyos.storage.step import Step
from velocity.py.colonyos.storage.store import Data, Store, now

Work = Callable[..., None]  # takes the operation, and its arguments by keyword

RENEWAL_PERIOD = 1.0  # seconds after which a runner records that it is still running
NO_SPACE = (MemoryLimitError, StorageError)  # a full database accepts only deletions
_PREFIX = "operation:"  # of the records' ids in `security`
_RECORDS = {"_id": {"$gt": _PREFIX, "$lt": _PREFIX + "~"}}
_kinds: dict[str, Work] = {}


def resumable(kind: str) -> Callable[[Work], Work]:
    """Register the function of a kind. The kind and the names of its arguments are stored."""
    return lambda work: _kinds.setdefault(kind, work)


class _FinishedError(Exception):
    """Another runner has finished the operation."""


class Operation:
    """A handle on an operation that has begun."""

    def __init__(self, store: Store, kind: str, arguments: dict[str, Any], id: str) -> None:
        self.store, self._kind, self._arguments, self._id = store, kind, arguments, id
        self._renewed_at = monotonic()

    def finish(self) -> None:
        """Run the operation's function, and then remove its record and its hold."""
        progress = "The operation has begun. A server or resume_operations() will finish it"
        with finishing(progress), suppress(_FinishedError):
            _kinds[self._kind](self, **self._arguments)
            self.atomically(partial(end_operation, self._id.removeprefix(_PREFIX)))

    def atomically[T](self, batch: Callable[[Step], T]) -> T:
        """Run one batch as a transaction, retrying on a conflict."""

        def checked(step: Step) -> T:
            self.check(step)
            return batch(step)

        return self.store._atomically(checked)

    def check(self, step: Step) -> None:
        """Make a step a part of this operation. Ends `finish` if another runner has finished."""
        if monotonic() - self._renewed_at >= RENEWAL_PERIOD:
            self.renew()
        if step.get("security", self._id) is None:
            raise _FinishedError

    def renew(self) -> datetime | None:
        """Record that the operation is running. Return the commit's time, or None if it failed."""
        record = None
        with suppress(*NO_SPACE):
            records = self.store._data.security
            record = records.find_one_and_update({"_id": self._id}, {"renewed": now()})
        self._renewed_at = monotonic()
        return None if record is None else record.modified

    def start_time(self) -> datetime:
        """Return when the operation began, by the clock of `Document.created`."""
        record = self.store._data.security.get(self._id)
        if record is None:
            raise _FinishedError
        start: datetime = record.created
        return start


def follow_up(
    step: Step, kind: str, arguments: dict[str, Any], hold: Hold | None = None, key: str = ""
) -> None:
    """Begin an operation that Store._atomically finishes once the step has committed.

    A document must be able to store the arguments. Operations with the same `key` are one.
    """
    before_commit_wait()
    id = _PREFIX + (key or random_id())
    step.put("security", id, {"value": kind, "arguments": arguments, "renewed": now()})
    if hold is not None:
        add_hold(step, id, hold)
    step.follow_ups += (lambda store: Operation(store, kind, arguments, id).finish(),)


def end_operation(key: str, step: Step) -> None:
    """Remove an operation's record and its hold, if they exist."""
    step.delete("security", _PREFIX + key)
    release_hold(step, _PREFIX + key)


def in_progress(data: Data, kind: str, **arguments: str) -> list[dict[str, Any]]:
    """Return all arguments of each unfinished operation of a kind that has these."""
    wanted = {f"arguments.{name}": value for name, value in arguments.items()}
    return [each["arguments"] for each in data.security.find({**_RECORDS, "value": kind, **wanted})]


def unfinished(store: Store, idle_seconds: float = 0) -> list[Operation]:
    """Return the operations that have made no progress for that long, except unknown kinds."""
    return [
        Operation(store, each["value"], each["arguments"], each.id)
        for each in store._data.security.find(_RECORDS)
        if each["value"] in _kinds and _idle_seconds(each) >= idle_seconds
    ]


def try_to_resume(store: Store, idle_seconds: float) -> None:
    """Finish such operations for a call that has another purpose, and must not fail with them."""
    for operation in unfinished(store, idle_seconds):
        try:
            operation.finish()
        except VelocityError as error:
            text = "could not finish an interrupted operation: %s"
            child_logger("colonyos").warning(text, error)


def _idle_seconds(record: Document) -> float:
    seconds: float = (now() - record["renewed"]).total_seconds()
    return abs(seconds)  # the clock may have been set back
