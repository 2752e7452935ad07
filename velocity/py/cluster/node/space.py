"""Divides the free disk space of a cluster among the writes that its nodes admit.

Every member stores every entry, so the fullest one decides. Each reports its *room*, the free space
beyond a reserve. Between two updates, a node may spend a small share of the least room on its own.
For more, it announces a reservation and polls the others. Of two nodes that do so at once, at least
one learns of the other.

A member that stops responding still limits the data to what its volume can hold, until the others
restart.
"""

import errno
import random
import threading
import time
from collections.abc import Callable, Collection, Sequence
from enum import Enum
from typing import NamedTuple

from velocity._core.errors import StorageError
from velocity._core.waiting import steady_clock
from velocity.py.config.values import shown
from velocity.py.rpc.deadline import bounded

RESERVE_PART, RESERVE_MAX = 10, 1 << 30  # a tenth of a volume, up to 1 GiB
SHARES_PART = 4  # the shares of all nodes add up to this part of the reserve
CHANGE_PART = 16  # a change by this part of the reserve is reported at once
REPORT_INTERVAL, REPORT_LIFETIME = 0.5, 3.0  # seconds
POLL_TIMEOUT = 1.0  # seconds after which a member's last report counts as its answer
RETRY_DELAY = 0.04  # seconds, at most, before a write that is waiting for space polls again
FULL_BELOW = 512 << 10  # bytes of room
FREE_SPACE = "Delete documents, drop a collection, or enlarge the volume"
FREE_GRADUALLY = "Delete fewer at a time with batch_size, use clear(), or drop a collection"


class Tier(Enum):
    """The eighths of the reserve that a write may use."""

    GROWTH = 0
    HEADROOM = 4  # results of jobs, and eventual writes that a node has already stored
    KEPT_JOBS = 5
    REMOVAL = 6  # and at least half of the free space, if something else has taken the reserve


def reserve_of(capacity: int) -> int:
    """Return the bytes of a volume that admission keeps free."""
    return min(capacity // RESERVE_PART, RESERVE_MAX)


def no_space(reason: str, remedy: str) -> StorageError:
    """Return the error for a write that is not admitted."""
    problem = f"not enough disk space in the cluster: {reason}"
    return StorageError(errno.ENOSPC, problem).amend(effect="Nothing was changed", remedy=remedy)


class Measurement(NamedTuple):
    """The state of a node's volume, in bytes."""

    free: int
    applied: int  # `free` includes the entries up to this index
    capacity: int  # the free space and the node's own files
    replicated: int  # the part of those that every member has
    reclaimable: int  # by compaction
    surveyed: int  # the last three include the entries up to this index

    @property
    def reserve(self) -> int:
        return reserve_of(self.capacity)

    def room(self, tier: Tier = Tier.GROWTH) -> int:
        room = self.free - self.reserve * (8 - tier.value) // 8
        return max(room, self.free // 2) if tier is Tier.REMOVAL else room


class Report(NamedTuple):
    """What a node tells the others."""

    volume: Measurement
    reserved: int  # bytes that it has admitted, and that measurements may not include yet
    wanted: int  # the largest of its writes that are waiting for space
    poll: int  # the number of its last poll
    answered: int = 0  # the number of the recipient's last poll that it has seen

    def to_wire(self) -> list[int]:
        return [*self.volume, *self[1:]]

    @classmethod
    def from_wire(cls, numbers: Sequence[int]) -> Report:
        """Raises ValueError if it is malformed. Later releases may append numbers."""
        split = len(Measurement._fields)
        end = split + len(cls._fields) - 1
        if len(numbers) < end or any(type(each) is not int for each in numbers):
            raise ValueError(f"space must be a list of {end} integers")
        return cls(Measurement(*numbers[:split]), *numbers[split:end])


class Reservation:
    """Space for one write. It counts until all members have applied the entry at `end`."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.is_released = False
        self.end: int | None = None  # set by the first update after that


class _Limit(NamedTuple):
    """The space that is left on one member. The least one limits the cluster."""

    room: int
    member: str


class ClusterSpace:
    """One node's account of the disk space of all members. Thread-safe.

    Args:
        timeout: The seconds that a write may wait for space.
        wake: Has `update` called soon, with a new measurement.
        send: Sends a report to a peer.
    """

    def __init__(
        self,
        name: str,
        timeout: float,
        wake: Callable[[], object],
        send: Callable[[str, Report], object],
        clock: Callable[[], float] = steady_clock,
    ) -> None:
        self._name, self._timeout, self._clock = name, timeout, clock
        self._wake, self._send = wake, send
        self._updated = threading.Condition()  # guards the following attributes
        self._reports: dict[str, tuple[float, Report]] = {}  # the last of each, with its time
        self._current: dict[str, Report] = {}  # those of the members that are still reporting
        self._limits: dict[Tier, _Limit] = {}  # without the next three
        self._reservations: list[Reservation] = []
        self._pending = 0  # bytes of the calls that this node has yet to apply
        self._spent = 0  # bytes of its share, since the last update
        self._waiting: list[Reservation] = []
        self._shares = dict.fromkeys(Tier, 0)
        self._poll = self._refused = 0
        self._sent: Report | None = None
        self._sent_at = 0.0
        self._is_polled = False
        self.is_outdated = True  # `update` has new input
        self.is_awaited = False  # and a write is waiting for it
        self.least_reserve = 0  # of all members

    # --- admission ---

    def spend(self, size: int, tier: Tier) -> bool:
        """Take `size` bytes from this node's share, if it has so many. Never waits."""
        if self._spent + size > self._shares[tier]:
            return False
        self._spent += size
        self.is_outdated = True
        return True

    def has_room(self, size: int, tier: Tier) -> bool:
        """Whether `size` bytes fit on all members, according to the last reports."""
        with self._updated:
            return tier not in self._limits or size + self._reserved() <= self._limits[tier].room

    def reserve(self, size: int, tier: Tier) -> Reservation:
        """Reserve space on all members, after waiting for compaction and other writes if needed.

        Raises StorageError. The caller must `release` the result.
        """
        reservation, began, index = Reservation(size), self._clock(), 0
        deadline = began + bounded(self._timeout) / 2  # a client must get the error in time
        try:
            while not self._try_to_reserve(reservation, tier):
                now, index = self._clock(), index or self._most_applied()
                awaited = index if now < began + POLL_TIMEOUT else 0
                if now >= deadline or not self._may_fit_later(size, tier, awaited):
                    raise self._refusal(size, tier)
                time.sleep(random.uniform(0, RETRY_DELAY))  # so that one of two rivals is first
        except BaseException:
            self._withdraw(reservation)
            raise
        return reservation

    def release(self, reservation: Reservation) -> None:
        """Note that the write has ended."""
        reservation.is_released = self.is_outdated = True

    def _try_to_reserve(self, reservation: Reservation, tier: Tier) -> bool:
        if not self.has_room(reservation.size, tier):
            self._announce(reservation, self._waiting)
            if not self.has_room(reservation.size, tier):
                return False
        self._announce(reservation, self._reservations)
        if not (fits := self.has_room(0, tier)):
            self._withdraw(reservation)
        return fits

    def _withdraw(self, reservation: Reservation) -> None:
        with self._updated:
            for kept in (self._waiting, self._reservations):
                if reservation in kept:
                    kept.remove(reservation)
            self.is_outdated = True

    def _announce(self, reservation: Reservation, kept: list[Reservation]) -> None:
        """Move a reservation to one of the two lists, and wait for new reports of all members."""
        with self._updated:
            self._withdraw(reservation)
            kept.append(reservation)
            self._poll = poll = self._poll + 1
            self._is_polled = self.is_awaited = True
        self._wake()

        def is_answered() -> bool:
            reports = self._current.values()
            return bool(reports) and all(each.answered >= poll for each in reports)

        with self._updated:
            self._updated.wait_for(is_answered, POLL_TIMEOUT)

    def _may_fit_later(self, size: int, tier: Tier, index: int) -> bool:
        """Whether compaction, the end of other writes or the entries up to `index` may help."""
        with self._updated:
            if self._limits[tier].member not in self._current:
                return False
            volumes = [each.volume for each in self._current.values()]
        return all(size <= it.room(tier) + it.reclaimable or it.surveyed < index for it in volumes)

    def _most_applied(self) -> int:
        return max(each.volume.applied for each in self._current.values())

    def _refusal(self, size: int, tier: Tier) -> StorageError:
        room, member = self._limits[tier]
        self._refused = size
        remedy = FREE_GRADUALLY if tier is Tier.REMOVAL else FREE_SPACE
        return no_space(
            f"the write needs {shown(size)} on every node, and {self._describe(member)} has "
            f"{shown(max(room - self._reserved(), 0))} beyond its reserve",
            remedy,
        )

    def _describe(self, member: str) -> str:
        absence = "" if member in self._current else ", which is not responding,"
        return f"node {member!r}{absence}"

    def _reserved(self) -> int:
        return self._pending + sum(each.size for each in self._reservations)

    # --- reports ---

    def on_report(self, peer: str, report: Report) -> None:
        """Record a peer's report. It takes effect with the next `update`."""
        with self._updated:
            _, before = self._reports.get(peer, (0, report._replace(poll=-1)))
            self._reports[peer] = self._clock(), report
            self._is_polled |= before.poll != report.poll
            self.is_awaited |= self._is_polled or before.answered != report.answered
            self.is_outdated = True
        if self.is_awaited:
            self._wake()

    def update(
        self,
        volume: Measurement,
        members: Collection[str],
        last_index: int,
        pending: int,
        backlog: Callable[[Measurement], int],
        is_counted: bool = True,
    ) -> None:
        """Recompute the limits, and report to the peers if that is due. Call it on one thread.

        Args:
            last_index: That of this node's log.
            pending: The bytes that this node's calls need, if it has not applied them yet.
            backlog: Returns the bytes that the log's entries need beyond a measurement.
            is_counted: False while this node has no complete replica, and so limits no other.
        """
        with self._updated:
            now = self._clock()
            self._pending, self._spent = pending, 0
            self.is_outdated = self.is_awaited = False
            self._reports = {name: it for name, it in self._reports.items() if name in members}
            current = {
                name: report
                for name, (arrived, report) in self._reports.items()
                if now - arrived < REPORT_LIFETIME
            }
            applied = min([volume.applied, *(each.volume.applied for each in current.values())])
            self._end_reservations(last_index, applied)
            wanted = max((each.size for each in self._waiting), default=0)
            own = Report(volume, self._reserved(), wanted, self._poll, self._poll)
            self._current = {**current, self._name: own}
            self._set_limits(backlog, max(len(members), 1))
            is_due, self._is_polled = self._is_polled or self._is_report_due(own, now), False
            polls = {name: report.poll for name, (_, report) in self._reports.items()}
            self._updated.notify_all()
        if is_due and is_counted:
            self._sent, self._sent_at = own, now
            for peer in members:
                if peer != self._name:
                    self._send(peer, own._replace(answered=polls.get(peer, 0)))

    def _end_reservations(self, last_index: int, applied_by_all: int) -> None:
        for each in self._reservations.copy():
            if each.is_released and each.end is None:
                each.end = last_index
            if each.end is not None and each.end <= applied_by_all:
                self._reservations.remove(each)

    def _set_limits(self, backlog: Callable[[Measurement], int], members: int) -> None:
        own = self._current[self._name]
        by_peers = sum(each.reserved for each in self._current.values()) - own.reserved
        volumes = {
            name: report.volume._replace(free=report.volume.free - backlog(report.volume))
            for name, report in self._current.items()
        }
        for name, (_, report) in self._reports.items():
            if name not in volumes:  # it must be able to catch up
                free = report.volume.capacity - own.volume.replicated
                volumes[name] = report.volume._replace(free=free)
        self.least_reserve = min(each.reserve for each in volumes.values())
        for tier in Tier:
            room, member = min((each.room(tier), name) for name, each in volumes.items())
            self._limits[tier] = _Limit(room - by_peers, member)
            shared = min(room - by_peers - own.reserved, self.least_reserve // SHARES_PART)
            self._shares[tier] = shared // members

    def _is_report_due(self, own: Report, now: float) -> bool:
        if (sent := self._sent) is None or now >= self._sent_at + REPORT_INTERVAL:
            return True
        change = abs(own.volume.free - sent.volume.free) + abs(own.reserved - sent.reserved)
        return change > self.least_reserve // CHANGE_PART or own.wanted != sent.wanted

    # --- for the node's volume and its health ---

    def room(self) -> int:
        """Return the bytes by which the replicated collections may still grow."""
        with self._updated:
            return self._limits[Tier.GROWTH].room - self._reserved()

    def reserved_by_all(self) -> int:
        return sum(each.reserved for each in self._current.values())

    def wanted(self) -> int:
        """Return the size of the largest write that is waiting for space on any node."""
        return max(each.wanted for each in self._current.values())

    def least_applied(self) -> int:
        """Return the last entry that all members have applied, as far as they are reporting."""
        return min(each.volume.applied for each in self._current.values())

    def alert(self) -> str | None:
        """Return a failure if the cluster is full, and a warning if it nearly is."""
        with self._updated:
            if not self._limits:
                return None
            room, member = self._limits[Tier.GROWTH]
            if member in self._current:
                volume = self._current[member].volume
                room = volume.room() + volume.reclaimable
            who = self._describe(member)
        if room < min(max(FULL_BELOW, self._refused), self.least_reserve):
            return (
                f"the cluster is full: {who} has no disk space beyond its reserve, so writes that "
                f"add data fail. Reads and deletes work. {FREE_SPACE}"
            )
        self._refused = 0
        if room < self.least_reserve:
            return (
                f"warning: the cluster is nearly full: {who} has {shown(room)} of disk space "
                f"beyond its reserve. {FREE_SPACE}"
            )
        return None
