"""Bindings: routes the messages of an exchange to queues, by documents that all processes share."""

import json
import re
import threading
import weakref
from collections.abc import Callable
from typing import Any

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import DELAY_MAX, FULL
from velocity.py.integrations.celery.storage import BINDINGS, collection

logger = child_logger("celery")


class Bindings:
    """The view of one connection.

    The binding of a temporary queue expires unless its connection renews it, so that the mailbox of
    a killed worker stops filling. A thread renews it, because a task may block the event loop.

    That thread also stores the bindings that a full database has refused, so that a worker can
    start and drain it. Until then, they apply only to the messages of this connection.
    """

    def __init__(self, db: velocity.VelocityDB, ttl: float) -> None:
        self._documents, self._ttl = collection(db, BINDINGS), ttl
        self._temporary: dict[str, dict[str, Any]] = {}
        self._unstored: dict[str, dict[str, Any]] = {}
        self._timer: threading.Timer | None = None
        self._lock = threading.RLock()  # a renewal must not restore a removed binding

    def add(self, binding: dict[str, Any], temporary: bool) -> None:
        """Store a binding, with the fields exchange, type, key, pattern, queue and message_ttl."""
        id = json.dumps([binding["exchange"], binding["key"], binding["queue"]])
        with self._lock:
            try:
                self._documents.put(id, binding, ttl=self._ttl if temporary else None)
            except FULL as error:
                logger.warning("cannot store the binding %s, retrying: %s", id, error)
                self._unstored[id] = binding
            if temporary:
                self._temporary[id] = binding
            self._schedule_renewal()

    def remove(self, **fields: str) -> None:
        """Remove the bindings that have these values."""
        with self._lock:
            self._temporary = _without(self._temporary, fields)
            self._unstored = _without(self._unstored, fields)
            if not (self._temporary or self._unstored):
                self.stop_renewal()
            self._documents.delete_where(fields)

    def of(self, exchange: str) -> list[Any]:
        unstored = self._unstored.copy()
        stored = self._documents.scan(prefix=f"[{json.dumps(exchange)},")
        return [
            *(each for each in stored if each.id not in unstored),
            *(each for each in unstored.values() if each["exchange"] == exchange),
        ]

    def route(self, exchange: str, key: str) -> dict[str, float | None]:
        """Return the queues that receive a message, each with its time to live for messages."""
        return {
            binding["queue"]: binding["message_ttl"]
            for binding in self.of(exchange)
            if _matches(binding, key)
        }

    def stop_renewal(self) -> None:
        with self._lock:
            self._temporary = {}
            self._unstored = {}
            if self._timer is not None:
                self._timer.cancel()
                self._timer = None

    def _schedule_renewal(self) -> None:
        if self._timer is None and (self._temporary or self._unstored):
            renew = weakref.WeakMethod(self._renew)  # ends with a connection that is never closed
            delay = min(self._ttl / 3, DELAY_MAX) if self._unstored else self._ttl / 3
            self._timer = threading.Timer(delay, _call_if_alive, [renew])
            self._timer.name, self._timer.daemon = "velocity-bindings", True
            self._timer.start()

    def _renew(self) -> None:
        with self._lock:
            if self._timer is not threading.current_thread():  # cancelled too late
                return
            self._timer = None
            try:
                self._documents.put_many(self._temporary.items(), ttl=self._ttl)
                for id in self._unstored.keys() - self._temporary.keys():
                    self._documents.put(id, self._unstored[id])
            except velocity.DatabaseClosedError:
                return
            except velocity.VelocityError as error:
                if not self._unstored:  # otherwise it has been reported
                    logger.warning("cannot renew the bindings of temporary queues: %s", error)
                self._unstored = self._unstored | self._temporary
            else:
                self._unstored = {}
            self._schedule_renewal()


def _without(bindings: dict[str, Any], fields: dict[str, str]) -> dict[str, Any]:
    return {id: each for id, each in bindings.items() if not fields.items() <= each.items()}


def _call_if_alive(reference: weakref.WeakMethod[Callable[[], None]]) -> None:
    if (method := reference()) is not None:
        method()


def _matches(binding: Any, key: str) -> bool:
    if binding["type"] == "topic":
        return re.match(binding["pattern"], key) is not None
    return bool(binding["type"] == "fanout" or binding["key"] == key)
