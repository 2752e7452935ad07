"""When executors were last heard from.

An executor is heard from with every claim, and a write would cost as much as the claim. So the time
is kept in memory and written once a second at most: a getter gives it as it is, and a database that
is opened anew has it to the second.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import datetime
from time import time_ns
from typing import TYPE_CHECKING

from velocity._core.codec import decode_time
from velocity._core.document import Document
from velocity._core.errors import VelocityError

if TYPE_CHECKING:
    from velocity.py.colonyos.storage.store import Data

WRITTEN_EVERY = 10**9  # nanoseconds
HEARD_MAX = 100_000  # executors in memory; with more the times to the second do


class Heard:
    """An executor, when it asked for a process last, and which it got. Any thread: what it says is
    of one of them, and the latest to within a claim."""

    __slots__ = ("executor", "moment", "process", "written")

    def __init__(self, executor: Document) -> None:
        self.executor = executor
        self.moment = self.written = 0  # nanoseconds since 1970
        self.process: Document | None = None

    def hear(self, data: Data, process: Document | None) -> None:
        """Note that the executor asked: it got this process, or none.

        The executor gets the process even if this cannot be written. The next write says why.
        """
        self.process = process
        self.moment = moment = time_ns()
        if moment - self.written >= WRITTEN_EVERY:
            self.written = moment
            with suppress(VelocityError):
                data.executors.update(self.executor.id, {"lastheardfromtime": self.time()})

    def time(self) -> datetime:
        """When it got the process, or else asked."""
        process = self.process
        if process is None:
            return decode_time(self.moment)
        start: datetime = process["starttime"]
        return start


def heard_of(data: Data, executor: Document) -> Heard:
    """What is in memory of an executor, from now on if there is nothing yet."""
    heard = data.heard.get(executor.id)
    if heard is None or not _same(heard, executor):
        if len(data.heard) >= HEARD_MAX:
            data.heard.clear()
        heard = data.heard[executor.id] = Heard(executor)
    return heard


def last_heard(data: Data, executor: Document) -> datetime:
    """When an executor was last heard from."""
    last: datetime = executor["lastheardfromtime"]
    heard = data.heard.get(executor.id)
    return max(last, heard.time()) if heard is not None and _same(heard, executor) else last


def _same(heard: Heard, executor: Document) -> bool:
    """Whether no other executor has taken the name and the document since."""
    return bool(heard.executor["commissiontime"] == executor["commissiontime"])
