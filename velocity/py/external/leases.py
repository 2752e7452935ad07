"""Lease: gives a long change of a collection one owner, and keeps its position for a successor.

A lease only prevents duplicate work. Each step that takes effect is also conditional on the
collection's metadata, so a lease that is taken over too early cannot cause a wrong result.
"""

import os
import secrets
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Protocol, TypedDict

from velocity._core.errors import VelocityError
from velocity._core.limits import check, unlimited

# Times in seconds.
RENEWAL = 2.5
DURATION = 10.0  # without a renewal, after which the lease may be taken over
OBSERVATION = 5.0  # without a renewal, before a client trusts its clock about a lease's age
POLL_FIRST, POLL_MAX = 0.01, 0.5

_INSTANCE = secrets.token_hex(8)  # containers can share a host name and a process id


class Rejection(TypedDict):
    """A change that the documents violate: the token of its owner, its digest and its error."""

    token: str
    change: bytes
    error: bytes


class State(TypedDict):
    """A stored lease.

    Attributes:
        token: Random for each owner, or empty if the owner has released the lease.
        call: The call that the owner runs.
        process: The owner's process id and host.
        thread: The owner's thread.
        renewed: The time of the last renewal on the owner's clock, in seconds since 1970.
        positions: For each scan, the lowest id that it has not finished, in UTF-8.
        rejection: The result of an earlier owner, for the callers that still wait. A released
            lease without one has unfinished work.
    """

    token: str
    call: str
    process: str
    thread: str
    renewed: float
    positions: dict[str, bytes]
    rejection: Rejection | None


class Store(Protocol):
    """The place of one lease."""

    def read(self) -> State | None: ...

    def replace(self, token: str, new: State | None) -> bool:
        """Store or remove the lease if it has this token. A missing lease has the empty token."""


class LeaseLost(Exception):
    """Another client has taken the lease over."""


def token_of(state: State | None) -> str:
    return "" if state is None else state["token"]


def rejection_of(state: State | None) -> Rejection | None:
    return None if state is None else state.get("rejection")


def age(state: State) -> float:
    return abs(time.time() - state["renewed"])


def is_held(state: State | None) -> bool:
    """Whether a lease has a live owner, provided that the clocks agree."""
    return state is not None and bool(state["token"]) and age(state) < DURATION


class Observer:
    """Decides from repeated readings whether a lease has expired, even if the clocks differ."""

    def __init__(self) -> None:
        self._seen: tuple[State | None, float] = None, 0.0

    def is_expired(self, state: State | None, grace: float = 0.0) -> bool:
        if state is None or not state["token"]:
            return True
        seen, since = self._seen
        if state != seen:
            self._seen = _, since = state, time.monotonic()
        unchanged, limit = time.monotonic() - since, DURATION + grace
        return unchanged >= limit or (unchanged >= OBSERVATION and age(state) >= limit)


class Lease:
    """One attempt to own a lease. A thread renews it until the `with` block ends and releases it.

    Attributes:
        positions: The positions to save with each renewal. At first, those of the previous owner.
        is_unfinished: Whether the release keeps the call and the positions.
    """

    def __init__(self, store: Store, call: str) -> None:
        self._store, self._call, self._token = store, call, secrets.token_hex(8)
        self._process = f"process {os.getpid()} on {os.uname().nodename!r}"
        self._thread = f"{_INSTANCE} {threading.get_ident()}"
        self._renewer = threading.Thread(target=self._keep, name="velocity-lease", daemon=True)
        self._ended, self._renewed = threading.Event(), 0.0
        self._may_own = self._has_waited = self.is_unfinished = False
        self._rejection: Rejection | None = None
        self.positions: dict[str, bytes] = {}

    def __enter__(self) -> Lease:
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        if self._may_own:
            with suppress(VelocityError), unlimited():  # it then expires
                self._store.replace(self._token, self._released())
        if self._renewer.is_alive():
            self._renewer.join(RENEWAL)

    def acquire(self, is_needed: Callable[[State | None], bool]) -> bool:
        """Wait for the lease, within the call's limits. Return False once it is not needed."""
        observer, pause = Observer(), POLL_FIRST
        while is_needed(state := self._store.read()):
            check()
            if (observer.is_expired(state) or self._is_of_this_thread(state)) and self.take(state):
                return True
            self._has_waited = True
            time.sleep(pause)
            pause = min(1.5 * pause, POLL_MAX)
        return False

    def take(self, state: State | None) -> bool:
        """Become the owner. Return False if the owner has changed since `state` was read."""
        self.positions = {} if state is None else state["positions"]
        self._rejection = rejection_of(state)
        self._may_own, self._renewed = True, time.monotonic()  # also if the outcome is unknown
        self._may_own = self._store.replace(token_of(state), self._state(self._token))
        if self._may_own:
            self._renewer.start()
        return self._may_own

    def confirm(self) -> None:
        """Renew the lease if that is overdue, as after a pause. Raises LeaseLost."""
        if time.monotonic() - self._renewed >= 2 * RENEWAL:
            self.renew()

    def renew(self) -> None:
        """Raises LeaseLost."""
        began = time.monotonic()
        if not self._store.replace(self._token, self._state(self._token)):
            raise LeaseLost
        self._renewed = began

    def reject(self, change: bytes, error: bytes) -> None:
        """Leave a rejection to the other waiters. There may be some if this owner was one."""
        if self._has_waited:
            self._rejection = Rejection(token=self._token, change=change, error=error)

    def _released(self) -> State | None:
        if self._rejection and self._rejection["token"] != self._token:
            self._rejection = None
        return self._state("") if self.is_unfinished or self._rejection else None

    def _keep(self) -> None:
        with suppress(LeaseLost):
            while not self._ended.wait(RENEWAL):
                with suppress(VelocityError):
                    self.renew()

    def _is_of_this_thread(self, state: State | None) -> bool:
        """Such an owner has failed to release the lease, or is interrupted by a signal handler."""
        own = self._process, self._thread
        return state is not None and (state["process"], state["thread"]) == own

    def _state(self, token: str) -> State:
        return State(
            token=token,
            call=self._call,
            process=self._process,
            thread=self._thread,
            renewed=time.time(),
            positions=self.positions,
            rejection=self._rejection,
        )
