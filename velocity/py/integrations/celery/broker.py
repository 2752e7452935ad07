"""Broker: the database, the settings and the declared queues of one kombu connection."""

import contextlib
import os
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import TRANSIENT
from velocity.py.integrations.celery.bindings import Bindings
from velocity.py.integrations.celery.ordering import STRATEGIES
from velocity.py.integrations.celery.revocations import Revocations
from velocity.py.integrations.celery.storage import LEASE, MESSAGES, masked
from velocity.py.integrations.databases import database

logger = child_logger("celery")

MAILBOX = ".pidbox"  # ends the names of the exchanges and queues for commands and their replies
MAX_ATTEMPTS = 20
BINDING_TTL = 60  # seconds
TEMPORARY_MESSAGE_TTL = 86400  # seconds; nobody empties the temporary queue of a killed process


@dataclass(frozen=True)
class Declaration:
    """The properties of a queue."""

    topic: str
    temporary: bool = False  # its bindings expire after the connection has ended
    exclusive: bool = False  # it begins empty, and is deleted with the connection
    message_ttl: float | None = None


def report_outage(error: velocity.UnavailableError) -> None:
    """kombu retries silently, and blocks a worker's event loop while it retries a heartbeat."""
    logger.warning("the broker is unavailable: %s", error)


def url_of(connection: Any) -> str:
    """Return the URL of a kombu Connection."""
    if connection.alt:  # kombu would rewrite the URL when it switches to the next one
        raise velocity.ConfigError(
            "the broker URL must be a single string without a semicolon. List the nodes of a "
            "cluster as in velocity://HOST:PORT,HOST:PORT, and write ; in a path as %3B"
        )
    hidden = connection.password
    is_hidden = isinstance(hidden, str) and masked(hidden) == connection.hostname
    return str(hidden if is_hidden else connection.hostname)


def hide_secrets(connection: Any) -> None:
    """Keep a URL with secrets as the password, the one field that `inspect stats` omits."""
    if masked(url := url_of(connection)) != url:
        connection.hostname, connection.password = masked(url), url


class Broker:
    """It belongs to the process that has connected."""

    def __init__(self, connection: Any) -> None:
        options = connection.transport_options
        self.db, self._pid = database(url_of(connection)), os.getpid()
        self.lease = options.get("lease", LEASE)
        self.max_attempts = options.get("max_attempts", MAX_ATTEMPTS)
        self.messages = self.db.queue(MESSAGES, lease=self.lease, max_attempts=self.max_attempts)
        self.unlimited_messages = self.db.queue(MESSAGES, lease=self.lease, max_attempts=None)
        self.queue_order = _queue_order(options.get("queue_order_strategy") or STRATEGIES[0])
        self.revocations = Revocations(self.db)
        self.bindings = Bindings(self.db, _binding_ttl(options.get("binding_ttl", BINDING_TTL)))
        self._declared: dict[str, Declaration] = {}
        self._id = os.urandom(6).hex()

    @property
    def inherited(self) -> bool:
        """Whether this is a forked child, which leaves the messages and queues to its parent."""
        return os.getpid() != self._pid

    def is_last_attempt(self, job: velocity.Job) -> bool:
        return bool(self.max_attempts and job.attempts >= self.max_attempts)

    def release(self, jobs: Iterable[velocity.Job]) -> None:
        """Return jobs to the queue. Without a database, they return when their leases end."""
        if not self.inherited:
            with contextlib.suppress(*TRANSIENT, velocity.DatabaseClosedError):
                for job in jobs:
                    job.release(keep_position=True)

    def declare(self, queue: str, exclusive: bool, auto_delete: bool, arguments: Any) -> None:
        topic = queue
        if auto_delete and queue.endswith(MAILBOX):
            # During a restart, two workers have the same name. Each must receive every command.
            topic, exclusive = f"{self._id}.{queue}", True
        temporary = exclusive or auto_delete
        ttl: float | None = TEMPORARY_MESSAGE_TTL if temporary else None
        if (milliseconds := (arguments or {}).get("x-message-ttl")) is not None:
            ttl = milliseconds / 1000
        if exclusive and queue not in self._declared:
            self.messages.purge(topic)  # the messages for a killed predecessor
        self._declared[queue] = Declaration(topic, temporary, exclusive, ttl)

    def declaration(self, queue: str) -> Declaration:
        return self._declared.get(queue) or Declaration(queue)

    def topic(self, queue: str) -> str:
        return self.declaration(queue).topic

    def route(self, exchange: str, key: str) -> dict[str, float | None]:
        """Return the topics that receive a message, each with its time to live for messages."""
        if exchange:
            return self.bindings.route(exchange, key)
        return {self.topic(key): self.declaration(key).message_ttl}

    def delete(self, queue: str) -> None:
        topic = self.topic(queue)
        self._declared.pop(queue, None)
        self.bindings.remove(queue=topic)
        self.messages.purge(topic)

    def close(self) -> None:
        if self.inherited:
            return
        self.bindings.stop_renewal()
        # Without a database, the bindings and the messages of these queues expire.
        with contextlib.suppress(*TRANSIENT, velocity.DatabaseClosedError):
            for queue, declaration in list(self._declared.items()):
                if declaration.exclusive:
                    self.delete(queue)


def _queue_order(value: Any) -> str:
    if value not in STRATEGIES:
        raise velocity.ConfigError(
            f"queue_order_strategy must be one of {', '.join(STRATEGIES)}, got {value!r:.80}"
        )
    return str(value)


def _binding_ttl(value: Any) -> float:
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not 0.1 <= value <= 86400:
        raise velocity.ConfigError(f"binding_ttl must be 0.1 to 86400 seconds, got {value!r:.80}")
    return float(value)
