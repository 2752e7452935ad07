"""Supervised: a child's connection to its supervisor."""

import os
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from velocity._core.engine import Scoreboard, kill_group_at_end, make_jobs, new_token
from velocity._core.errors import VelocityError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.outages import FULL
from velocity.py.api.queue.queue import Queue
from velocity.py.api.queue.records import Claimed, Taken
from velocity.py.api.queue.settings import stored_settings
from velocity.py.api.queue.supervision import Supervision
from velocity.py.api.queue.time_limits import NO_LIMIT, move_deadline
from velocity.py.shared.ownership import delegate_ownership, leave_delegates, share_delegates
from velocity.py.supervisor.attempts import Ending, Held
from velocity.py.supervisor.channel import (
    DELEGATE,
    FINISHED,
    NEXT,
    READY,
    STOPPING,
    SUSPECT,
    Channel,
)
from velocity.py.supervisor.location import location_of
from velocity.py.supervisor.orders import Orders, Report, Role
from velocity.py.supervisor.recovery import TOKENS, give_back, recover


class Supervised(Supervision):
    """The first three arguments are descriptors, which it takes."""

    def __init__(self, channel: int, lifeline: int, scoreboard: int, concurrency: int) -> None:
        os.set_inheritable(lifeline, False)
        kill_group_at_end(lifeline)
        self.scoreboard = Scoreboard(scoreboard, concurrency)
        os.close(scoreboard)
        self._pid = os.getpid()
        self._channel = Channel(channel)
        self._orders: Orders | None = None
        self.settings = self._channel.receive()  # as given to the supervisor
        delegate_ownership()  # before the handler's module can open a directory
        share_delegates(partial(self._channel.send, {"kind": DELEGATE}))

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        """Announce the exit, which is otherwise a crash. The database must still be open.

        Blocks may be nested.
        """
        if os.getpid() == self._pid:
            leave_delegates()
            self._channel.send({"kind": FINISHED})

    def on_stop_signal(self, is_repeated: bool) -> None:
        self.is_stopping = True
        self._channel.send({"kind": STOPPING})

    def assignments(self, queue: Queue, topics: list[str] | None) -> Iterator[Job | None]:
        """Yield the jobs that must run alone, and then None if it should claim others."""
        if (orders := self._orders) is None:
            self._orders = orders = self._introduce(queue)
            yield from self._recovered_suspects(queue, topics, orders)
        if orders.role == Role.WORK:
            yield None
        while orders.role == Role.ISOLATE and (suspect := self._next_suspect()):
            try:
                yield from _adopted(queue, suspect)
            except VelocityError as error:
                logger.warning("cannot run job %r of %r: %s", suspect.id, queue.name, error)

    def isolate(self, suspect: Job) -> bool:
        if self._orders is None or not self._orders.isolates:
            return False
        suspect._ended(False)  # the supervisor renews its lease from now on
        job = Held(suspect.id, suspect._token, suspect._length)
        self._channel.send({"kind": SUSPECT, "job": job})
        return True

    def _introduce(self, queue: Queue) -> Orders:
        state, location = queue._state, location_of(queue._db)
        state.token_range = max(new_token() // TOKENS, 1) * TOKENS
        is_volatile = location is None and not queue._db.config.storage_mode.durable
        report = Report(queue.name, location, is_volatile, state._worker, state.token_range)
        self._channel.send({"kind": READY, "report": report})
        orders = Orders(*self._channel.receive()["orders"])
        self.kills_handlers = not is_volatile
        self.releases_jobs = orders.has_keeper
        return orders

    def _recovered_suspects(
        self, queue: Queue, topics: list[str] | None, orders: Orders
    ) -> Iterator[Job]:
        """Settle the jobs of earlier children. Their suspects are then first in the queue."""
        suspects: list[Held] = []
        try:
            for ending in orders.endings:
                suspects += recover(queue._state, Ending.from_json(ending))
            give_back(queue._state, suspects)
            for _ in suspects:
                if orders.role == Role.WORK and not self.is_stopping:
                    yield from queue.claim_many(1, topics)
        except VelocityError as error:  # the leases end by themselves
            logger.warning("cannot recover the jobs of %r: %s", queue.name, error)

    def _next_suspect(self) -> Held | None:
        if self.is_stopping:
            return None
        self._channel.send({"kind": NEXT})
        job = self._channel.receive()["job"]
        return job and Held(*job)


def _adopted(queue: Queue, suspect: Held) -> list[Job]:
    """Begin a suspect's attempt again, with a new fence and time limit, unless it is too late."""
    state, granted = queue._state, steady_clock()
    stored = stored_settings(state.jobs)
    time_limit = stored.get("time_limit", 0)
    with suppress(*FULL):
        claim = {"_id": suspect.id, "token": suspect.token}
        state.jobs.update_where(claim, {"$inc": {"claims": 1}})
    is_held = move_deadline(state, *suspect, time_limit or NO_LIMIT)
    job = state.jobs.get(suspect.id)
    if not is_held or job is None or job.get("cancelled") or job.get("next"):
        give_back(state, [suspect])
        return []
    taken = Taken(suspect.lease, time_limit, stored.get("keep", 0), [Claimed.of(job)])
    return make_jobs(queue, taken, suspect.token, granted, state.renewer())
