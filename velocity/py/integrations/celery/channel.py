"""Channel: kombu's AMQP-like operations, on one job queue."""

import uuid
from collections.abc import Callable
from functools import partial
from typing import Any

from kombu.transport import base, virtual

import velocity
from velocity._core.loggers import child_logger
from velocity._core.plurals import counted
from velocity.py.api.queue.outages import TRANSIENT
from velocity.py.integrations.celery import framework
from velocity.py.integrations.celery.broker import MAILBOX, Broker, report_outage
from velocity.py.integrations.celery.messages import Message, job_of, message_of, new_tag
from velocity.py.integrations.celery.outbox import publish
from velocity.py.integrations.celery.prefetch import REJECTED, Prefetch

logger = child_logger("celery")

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
        if not self.channel.broker.is_last_attempt(job):
            return job.retry(error=REJECTED)
        if held := job.fail(REJECTED):
            logger.error(
                "message %s in queue %r is dead after %s",
                job.id,
                job.topic,
                counted(job.attempts, "attempts"),
            )
        return held

    def _settle(self, delivery_tag: str, settle: Callable[[velocity.Job], bool]) -> None:
        if (job := self.jobs.pop(delivery_tag, None)) is None:
            return
        was_full = not self.can_consume()
        super().ack(delivery_tag)
        unblocked = self.channel.prefetch.settled(delivery_tag)
        if (transport := self.channel.connection) is not None:
            if was_full or unblocked:
                transport.dispatcher.wake()
            transport.dispatcher.run(partial(_settle_or_warn, self.channel.broker, job, settle))

    def restore_unacked(self) -> list[Any]:
        jobs, self.jobs = self.jobs, {}
        for delivery_tag in jobs:
            super().ack(delivery_tag)
            self.channel.prefetch.settled(delivery_tag)
        self.channel.broker.release(jobs.values())
        return []


def _settle_or_warn(
    broker: Broker, job: velocity.Job, settle: Callable[[velocity.Job], bool]
) -> None:
    """The dispatcher repeats this after a transient error, until the lease has ended."""
    try:
        was_held = not job.lost
        # In a full database, the task itself has removed its message.
        is_settled = settle(job) or (was_held and broker.messages.get(job.id) is None)
    except TRANSIENT:
        if not job.lost:
            raise
        is_settled = False
    if not is_settled:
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
        self.prefetch = Prefetch(self.broker, self._decode)
        self._subscribers: dict[str, tuple[str, bool, Callable[[Any], object]]] = {}  # by tag

    # --- queues and bindings ---

    def prepare_queue_arguments(self, arguments: Any, **options: Any) -> Any:
        return base.to_rabbitmq_queue_arguments(arguments, **options)

    def queue_declare(
        self,
        queue: str | None = None,
        passive: bool = False,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Any = None,
        **_: Any,
    ) -> Any:
        queue = queue or f"amq.gen-{uuid.uuid4()}"
        if not passive:
            self.broker.declare(queue, exclusive, auto_delete, arguments)
        return virtual.base.queue_declare_ok_t(queue, self._counts(queue)["ready"], 0)

    def queue_bind(
        self, queue: str, exchange: str = "", routing_key: str = "", *args: Any, **kwargs: Any
    ) -> None:
        exchange, key = exchange or "amq.direct", routing_key or ""
        kind, declaration = self.typeof(exchange), self.broker.declaration(queue)
        _, pattern, _ = kind.prepare_bind(queue, exchange, key, None)
        binding = {"exchange": exchange, "type": kind.type, "key": key, "pattern": pattern}
        binding.update(queue=declaration.topic, message_ttl=declaration.message_ttl)
        self.broker.bindings.add(binding, declaration.temporary)

    def queue_unbind(
        self, queue: str, exchange: str = "", routing_key: str = "", *args: Any, **kwargs: Any
    ) -> None:
        exchange, topic = exchange or "amq.direct", self.broker.topic(queue)
        self.broker.bindings.remove(exchange=exchange, key=routing_key or "", queue=topic)

    def get_table(self, exchange: str) -> list[tuple[str, str | None, str]]:
        return [(b["key"], b["pattern"], b["queue"]) for b in self.broker.bindings.of(exchange)]

    def queue_delete(
        self, queue: str, if_unused: bool = False, if_empty: bool = False, **kwargs: Any
    ) -> None:
        if not (if_empty and any(self._counts(queue).values())):
            self.broker.delete(queue)

    def exchange_delete(self, exchange: str, *args: Any, **kwargs: Any) -> None:
        self.broker.bindings.remove(exchange=exchange)
        self.state.exchanges.pop(exchange, None)

    def queue_purge(self, queue: str, **_: Any) -> int:
        return self.broker.messages.purge(self.broker.topic(queue))

    def _counts(self, queue: str) -> dict[str, int]:
        return self.broker.messages.counts(self.broker.topic(queue))

    # --- publishing ---

    def basic_publish(self, message: Message, exchange: str, routing_key: str, **_: Any) -> None:
        broker, properties = self.broker, message["properties"]
        tag = properties["delivery_tag"] = properties.pop(UNCONFIRMED, None) or new_tag()
        properties["delivery_info"].update(exchange=exchange, routing_key=routing_key)
        priority = framework.priority_of(self, message)
        try:
            if exchange and exchange.endswith(MAILBOX) and not routing_key:  # a reply has a key
                broker.revocations.record(message)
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
        self._subscribers[consumer_tag] = self.broker.topic(queue), no_ack, callback
        self.connection.dispatcher.subscribe(self, set(self._topics()))

    def basic_cancel(self, consumer_tag: str) -> None:
        if self._subscribers.pop(consumer_tag, None) is None:
            return
        self.connection.dispatcher.subscribe(self, set(self._topics()))
        self.prefetch.retain(self._topics())

    def _topics(self) -> list[str]:
        return list(dict.fromkeys(topic for topic, _, _ in self._subscribers.values()))

    def basic_qos(self, *args: Any, **kwargs: Any) -> None:
        super().basic_qos(*args, **kwargs)
        self.connection.dispatcher.wake()

    def basic_recover(self, requeue: bool = False) -> None:
        super().basic_recover(requeue)
        self.connection.dispatcher.wake()

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Any:
        while (job := self.broker.messages.claim(self.broker.topic(queue))) is not None:
            if (message := self._decode(job)) is not None and self._accept(job, message, no_ack):
                return message
        return None

    def can_consume(self) -> bool:
        return self.qos.can_consume() and not self.prefetch.blocked

    def claim(self) -> None:
        """Prepare the next messages for `deliver`."""
        self.prefetch.claim(self._topics(), self.qos)

    def deliver(self) -> bool | None:
        """Pass the next claimed message to its consumer.

        Returns:
            Whether that consumer acknowledges its messages, or None if nothing was delivered.
        """
        while self.qos.can_consume() and (claim := self.prefetch.take()) is not None:
            job = claim.job
            _, no_ack, callback = next(s for s in self._subscribers.values() if s[0] == job.topic)
            if self._accept(job, claim.message, no_ack):
                if not no_ack:
                    self.prefetch.hold(claim)
                callback(claim.message)
                return not no_ack
        return None

    def _decode(self, job: velocity.Job) -> Any:
        """Return the message of a job, or None if it is invalid."""
        try:
            return self.Message(message_of(job), channel=self)
        except ValueError as error:
            logger.error("%s. It is now dead", error)
            job.fail(error)
            return None

    def _accept(self, job: velocity.Job, message: Any, no_ack: bool) -> bool:
        """Record a delivery. Return False if the message must not be delivered."""
        if job.lost:  # the process was stopped, and another one may have the message
            return False
        if no_ack:
            return job.done()
        self.qos.jobs[message.delivery_tag] = job
        self.qos.append(message, message.delivery_tag)
        return True

    def close(self) -> None:
        if not self.closed:
            self._subscribers = {}
            self.connection.dispatcher.subscribe(self, set())
            super().close()  # releases the delivered messages
            self.prefetch.retain(())
