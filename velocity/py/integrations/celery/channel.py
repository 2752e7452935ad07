"""Channel: kombu's AMQP-like operations, on one job queue."""

from __future__ import annotations

import contextlib
import logging
import os
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from kombu.transport import base, virtual

import velocity
from velocity.py.integrations.celery.broker import Broker, report_outage
from velocity.py.integrations.celery.messages import Message, job_of, message_of
from velocity.py.integrations.celery.outbox import publish

logger = logging.getLogger("velocity.celery")

CLAIM_MAX = 100  # messages in one claim
UNCONFIRMED = "velocity_unconfirmed"  # a property: the tag of a publish that kombu may retry


class QoS(virtual.QoS):  # type: ignore[misc]
    """The unacknowledged messages. Their leases are renewed for as long as they are in `jobs`."""

    def __init__(self, channel: Channel, prefetch_count: int = 0) -> None:
        super().__init__(channel, prefetch_count)
        self.jobs: dict[str, velocity.Job] = {}

    def ack(self, delivery_tag: str) -> None:
        self._settle(delivery_tag, velocity.Job.done)

    def reject(self, delivery_tag: str, requeue: bool = False) -> None:
        self._settle(delivery_tag, self._requeue if requeue else velocity.Job.done)

    def _requeue(self, job: velocity.Job) -> bool:
        held = job.retry(error="the consumer rejected the message")
        if held and job.attempts >= (self.channel.broker.max_attempts or float("inf")):
            logger.error(
                "message %s in queue %r is dead after %d attempts", job.id, job.topic, job.attempts
            )
        return held

    def _settle(self, delivery_tag: str, settle: Callable[[velocity.Job], bool]) -> None:
        if (job := self.jobs.pop(delivery_tag, None)) is None:
            return
        was_full = not self.can_consume()
        super().ack(delivery_tag)
        if (transport := self.channel.connection) is not None:
            if was_full:
                transport.dispatcher.wake()
            transport.dispatcher.run(partial(_settle_or_warn, job, settle))

    def restore_unacked(self) -> list[Any]:
        jobs, self.jobs = list(self.jobs.values()), {}
        self._flush()
        self._delivered.clear()
        self.channel.release(jobs)
        return []


def _settle_or_warn(job: velocity.Job, settle: Callable[[velocity.Job], bool]) -> None:
    if not settle(job):
        logger.warning(
            "the lease of message %s in queue %r was lost, so it is delivered again",
            job.id,
            job.topic,
        )


class Channel(virtual.Channel):  # type: ignore[misc]
    """A queue of kombu is a topic. The Dispatcher calls `claim` and `deliver`."""

    QoS = QoS
    supports_fanout = True
    max_priority = 255
    body_encoding = None  # documents can hold bytes

    def __init__(self, connection: Any, **kwargs: Any) -> None:
        super().__init__(connection, **kwargs)
        self.broker: Broker = connection.broker
        self.claimed: deque[velocity.Job] = deque()  # not delivered yet
        self._subscribers: dict[str, tuple[str, bool, Callable[[Any], object]]] = {}  # by tag

    # --- queues and bindings ---

    def prepare_queue_arguments(self, arguments: Any, **options: Any) -> Any:
        return base.to_rabbitmq_queue_arguments(arguments, **options)

    def _new_queue(
        self,
        queue: str,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Any = None,
        **kwargs: Any,
    ) -> None:
        self.broker.declare(queue, exclusive, auto_delete, arguments)

    def queue_declare(self, queue: str | None = None, passive: bool = False, **kwargs: Any) -> Any:
        if passive and queue:  # leaves the properties as they are
            return virtual.base.queue_declare_ok_t(queue, self._size(queue), 0)
        return super().queue_declare(queue, passive, **kwargs)

    def queue_bind(
        self, queue: str, exchange: str = "", routing_key: str = "", *args: Any, **kwargs: Any
    ) -> None:
        exchange, key = exchange or "amq.direct", routing_key or ""
        kind, declaration = self.typeof(exchange), self.broker.declaration(queue)
        _, pattern, _ = kind.prepare_bind(queue, exchange, key, None)
        binding = {"exchange": exchange, "type": kind.type, "key": key, "pattern": pattern}
        binding.update(queue=queue, message_ttl=declaration.message_ttl)
        self.broker.bindings.add(binding, declaration.temporary)

    def queue_unbind(
        self, queue: str, exchange: str = "", routing_key: str = "", *args: Any, **kwargs: Any
    ) -> None:
        exchange = exchange or "amq.direct"
        self.broker.bindings.remove(exchange=exchange, key=routing_key or "", queue=queue)

    def get_table(self, exchange: str) -> list[tuple[str, str | None, str]]:
        return [(b["key"], b["pattern"], b["queue"]) for b in self.broker.bindings.of(exchange)]

    def queue_delete(
        self, queue: str, if_unused: bool = False, if_empty: bool = False, **kwargs: Any
    ) -> None:
        if not (if_empty and any(self.broker.messages.counts(queue).values())):
            self.broker.delete(queue)

    def exchange_delete(self, exchange: str, *args: Any, **kwargs: Any) -> None:
        self.broker.bindings.remove(exchange=exchange)
        self.state.exchanges.pop(exchange, None)

    def _size(self, queue: str) -> int:
        return self.broker.messages.counts(queue)["ready"]

    def _purge(self, queue: str) -> int:
        return self.broker.messages.purge(queue)

    # --- publishing ---

    def _next_delivery_tag(self) -> str:
        return f"{time.time_ns():016x}{os.urandom(8).hex()}"

    def basic_publish(self, message: Message, exchange: str, routing_key: str, **_: Any) -> None:
        broker, properties = self.broker, message["properties"]
        unconfirmed = properties.pop(UNCONFIRMED, None)
        self._inplace_augment_message(message, exchange, routing_key)
        tag = unconfirmed or properties["delivery_tag"]
        priority = self._get_message_priority(message)
        try:
            queues = broker.route(exchange, routing_key or "")
            if not queues and self.deadletter_queue:
                queues = {self.deadletter_queue: None}
            for queue, ttl in queues.items():
                job = job_of(message, ttl)
                job.update(id=f"{tag}.{queue}", topic=queue, priority=priority)
                publish(broker.db, broker.messages, job)
        except velocity.UnavailableError as error:
            report_outage(error)
            properties[UNCONFIRMED] = tag  # a retry passes the same dict, and so uses the same ids
            raise

    # --- consuming ---

    def basic_consume(
        self,
        queue: str,
        no_ack: bool,
        callback: Callable[[Any], object],
        consumer_tag: str,
        **_: Any,
    ) -> None:
        self._subscribers[consumer_tag] = queue, no_ack, callback
        self.connection.dispatcher.subscribe(self, self._queues())

    def basic_cancel(self, consumer_tag: str) -> None:
        if self._subscribers.pop(consumer_tag, None) is None:
            return
        queues, claimed = self._queues(), self.claimed
        self.claimed = deque(job for job in claimed if job.topic in queues)
        self.connection.dispatcher.subscribe(self, queues)
        self.release([job for job in claimed if job.topic not in queues])

    def _queues(self) -> set[str]:
        return {queue for queue, _, _ in self._subscribers.values()}

    def basic_qos(self, *args: Any, **kwargs: Any) -> None:
        super().basic_qos(*args, **kwargs)
        self.connection.dispatcher.wake()

    def basic_recover(self, requeue: bool = False) -> None:
        super().basic_recover(requeue)
        self.connection.dispatcher.wake()

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Any:
        while (job := self.broker.messages.claim(queue)) is not None:
            if (message := self._accept(job, no_ack)) is not None:
                return message
        return None

    def claim(self) -> None:
        """Claim as many messages as the prefetch limit allows, unless some are undelivered."""
        room = self.qos.can_consume_max_estimate()
        if room != 0 and self._subscribers and not self.claimed:
            count = min(room or CLAIM_MAX, CLAIM_MAX)
            self.claimed.extend(self.broker.messages.claim_many(count, self._queues()))

    def deliver(self) -> bool | None:
        """Pass the next claimed message to its consumer.

        Returns:
            Whether that consumer acknowledges its messages, or None if nothing was delivered.
        """
        while self.claimed and self.qos.can_consume():
            job = self.claimed.popleft()
            _, no_ack, callback = next(s for s in self._subscribers.values() if s[0] == job.topic)
            if (message := self._accept(job, no_ack)) is not None:
                callback(message)
                return not no_ack
        return None

    def _accept(self, job: velocity.Job, no_ack: bool) -> Any:
        """Return the message of a job, or None if it must not be delivered."""
        if job.lost:  # the process was stopped, and another one may have the message
            return None
        try:
            message = self.Message(message_of(job), channel=self)
        except ValueError as error:
            logger.error("%s. It is now dead", error)
            job.fail(error)
            return None
        if no_ack:
            return message if job.done() else None
        self.qos.jobs[message.delivery_tag] = job
        self.qos.append(message, message.delivery_tag)
        return message

    def release(self, jobs: list[velocity.Job]) -> None:
        """Return jobs to the queue. Without a database, they return when their leases end."""
        if not self.broker.inherited:
            with contextlib.suppress(velocity.UnavailableError, velocity.DatabaseClosedError):
                for job in jobs:
                    job.release()

    def close(self) -> None:
        if not self.closed:
            claimed, self.claimed, self._subscribers = list(self.claimed), deque(), {}
            self.connection.dispatcher.subscribe(self, set())
            super().close()  # releases the delivered messages, which are the older ones
            self.release(claimed)
