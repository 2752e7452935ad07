"""Prefetch: claims the messages of a channel, and isolates those that may crash the worker.

A crash uses an attempt of every message that the worker holds. To separate its cause from the rest,
each crash after a message's first halves the number of messages that it may be held with. Its last
attempt runs alone, and only the claim of that attempt has a limit that can make the message dead.
"""

import math
from collections import deque
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

import velocity
from velocity._core.loggers import child_logger
from velocity.py.integrations.celery.broker import Broker
from velocity.py.integrations.celery.messages import is_early
from velocity.py.integrations.celery.ordering import QueueOrder

logger = child_logger("celery")

CLAIM_MAX = 100  # messages in one claim
REJECTED = "the consumer rejected the message"  # the error of an attempt that was not a crash


@dataclass
class Claim:
    job: velocity.Job
    message: Any
    limited: bool  # whether it was claimed with max_attempts
    capacity: float = math.inf  # the messages that the channel may hold, including this one
    provisional: bool = False  # a last attempt, which is claimed again once it is alone


class Prefetch:
    """Any thread may call `settled`. `decode` returns the message of a job, or None."""

    def __init__(self, broker: Broker, decode: Callable[[velocity.Job], Any]) -> None:
        self._broker, self._decode = broker, decode
        self._at_most_once = broker.max_attempts == 1  # leaves no attempt for isolation
        source = broker.messages if self._at_most_once else broker.unlimited_messages
        self._order = QueueOrder(source, broker.queue_order)
        self._unchecked: list[Claim] = []  # stay here if an outage interrupts `claim`
        self._waiting: deque[Claim] = deque()
        self._delivered: set[str] = set()  # the receipts of unsettled messages
        self._capacities: dict[str, float] = {}  # of those that have one

    @property
    def pending(self) -> bool:
        """Whether some claimed messages are undelivered."""
        return bool(self._waiting or self._unchecked)

    @property
    def blocked(self) -> bool:
        """Whether a message must be settled before the next one is delivered."""
        return len(self._delivered) >= self._capacity()

    def _capacity(self) -> float:
        upcoming = self._waiting[0].capacity if self._waiting else math.inf
        return min([upcoming, *self._capacities.values()])

    def claim(self, topics: list[str], qos: Any) -> None:
        """Claim as many messages as the limits allow, unless some are undelivered."""
        if self.blocked or (room := qos.can_consume_max_estimate()) == 0:
            return
        if not self.pending:
            count = min(room or CLAIM_MAX, CLAIM_MAX, self._capacity() - len(self._delivered))
            for job in self._order.claim(int(count), topics):
                self._add(job, limited=self._at_most_once)
        self._admit(qos.prefetch_count or CLAIM_MAX)
        if self._waiting and self._waiting[0].provisional and not self.blocked:
            job = self._waiting.popleft().job
            job.release(keep_position=True)
            self._add(self._broker.messages.claim(job.topic), limited=True)
            self._admit(qos.prefetch_count or CLAIM_MAX)

    def _add(self, job: velocity.Job | None, limited: bool) -> None:
        if job is not None and (message := self._decode(job)) is not None:
            self._unchecked.append(Claim(job, message, limited))

    def _admit(self, prefetch_count: int) -> None:
        """Keep the new claims up to the lowest capacity among them, and release the others."""
        if not self._unchecked:
            return
        self._broker.revocations.apply((each.job, each.message) for each in self._unchecked)
        capacity, kept = self._capacity(), 0
        for claim in self._unchecked:
            if len(self._delivered) + kept >= capacity:
                break
            self._restrict(claim, prefetch_count)
            capacity, kept = min(capacity, claim.capacity), kept + 1
        claims, self._unchecked = self._unchecked, []
        self._waiting.extend(claims[:kept])
        self._broker.release(claim.job for claim in claims[kept:])

    def _restrict(self, claim: Claim, prefetch_count: int) -> None:
        job = claim.job
        is_last = self._broker.is_last_attempt(job)
        if job.attempts < (2 if is_last else 3) or is_early(claim.message.headers):
            return
        if (info := self._broker.messages.get(job.id)) is None or info.error == REJECTED:
            return
        claim.capacity = 1 if is_last else max(1, prefetch_count >> (job.attempts - 2))
        claim.provisional = is_last and not claim.limited
        if not claim.limited:
            logger.warning(
                "message %s in queue %r may have crashed a worker, so the prefetch limit is %d "
                "during its attempt %d",
                job.id,
                job.topic,
                claim.capacity,
                job.attempts,
            )

    def take(self) -> Claim | None:
        """Return the next claim, if it may be delivered."""
        if not self._waiting or self._waiting[0].provisional or self.blocked:
            return None
        return self._waiting.popleft()

    def hold(self, claim: Claim) -> None:
        """Count a delivered message until it is settled."""
        if not is_early(claim.message.headers):  # otherwise it may be idle for hours
            self._delivered.add(claim.job.receipt)
        if claim.capacity < math.inf:
            self._capacities[claim.job.receipt] = claim.capacity

    def settled(self, receipt: str) -> bool:
        """Stop counting a message. Return whether that may have unblocked the channel."""
        was_restricted = bool(self._capacities)
        self._delivered.discard(receipt)
        self._capacities.pop(receipt, None)
        return was_restricted or self.pending

    def retain(self, topics: Collection[str]) -> None:
        """Release the undelivered messages of all other topics."""
        claims = [*self._waiting, *self._unchecked]
        self._waiting = deque(each for each in self._waiting if each.job.topic in topics)
        self._unchecked = [each for each in self._unchecked if each.job.topic in topics]
        self._broker.release(each.job for each in claims if each.job.topic not in topics)
