"""Dispatcher: waits for the messages of a connection, in `drain_events` or in an event loop.

Each channel that has consumers has a listener. That stays readable for as long as messages are
ready, so it is waited for only while the channel is below its prefetch limit.
"""

from __future__ import annotations

import contextlib
import selectors
import socket
import time
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import velocity
from velocity._core.loggers import child_logger
from velocity.py.api.queue.outages import TRANSIENT, Outage
from velocity.py.integrations.celery.broker import MAILBOX, Broker

if TYPE_CHECKING:
    from velocity.py.integrations.celery.channel import Channel

logger = child_logger("celery")


class Dispatcher:
    """Any thread may call `wake` and `run`."""

    def __init__(self, broker: Broker) -> None:
        self._broker = broker
        self._queues: dict[Channel, set[str]] = {}
        self._listeners: dict[Channel, velocity.Listener] = {}  # opened on first use
        self._wakeup: tuple[socket.socket, socket.socket] | None = None  # reader and writer
        self._hub: Any = None
        self._postponed: deque[Callable[[], object]] = deque()  # until the database accepts them
        self._outage = Outage("use the broker", logger)

    def subscribe(self, channel: Channel, queues: set[str]) -> None:
        """Set the queues that a channel consumes from."""
        if self._broker.inherited or queues == self._queues.get(channel, set()):
            return
        if (listener := self._listeners.pop(channel, None)) is not None:
            self._unregister(listener.fileno())
            listener.close()
        if queues:
            self._queues[channel] = queues
        else:
            del self._queues[channel]
        self.wake()

    def wake(self) -> None:
        """End the current wait, because the set of channels that can consume has changed."""
        if (wakeup := self._wakeup) is not None:
            with contextlib.suppress(OSError):  # full, or closed concurrently
                wakeup[1].send(b"\0")

    def _wakeup_reader(self) -> socket.socket:
        if self._wakeup is None:
            reader, writer = socket.socketpair()
            reader.setblocking(False)
            writer.setblocking(False)
            self._wakeup = reader, writer
        return self._wakeup[0]

    def _clear_wakeup(self) -> None:
        with contextlib.suppress(BlockingIOError):
            self._wakeup_reader().recv(4096)

    def _listener(self, channel: Channel) -> velocity.Listener:
        if channel not in self._listeners:
            self._listeners[channel] = self._broker.messages.listener(self._queues[channel])
        return self._listeners[channel]

    def close(self) -> None:
        """Call it after the channels have been closed."""
        if self._hub is not None and not self._broker.inherited:  # a child shares the hub's poller
            self._hub.on_tick.discard(self._register)
            self._unregister(self._wakeup_reader().fileno())
        wakeup, self._wakeup, self._hub = self._wakeup, None, None
        for end in wakeup or ():
            end.close()
        if not self._broker.inherited:
            with contextlib.suppress(*TRANSIENT):  # then their leases end
                self._run_postponed()

    # --- without an event loop ---

    def drain(self, timeout: float | None) -> None:
        """Wait for messages, and deliver all that fit. Raises TimeoutError if none arrives."""
        end = None if timeout is None else time.monotonic() + timeout
        self._wakeup_reader()
        ready = list(self._queues)
        while not sum(self._deliver_all(channel) for channel in ready):
            left = None if end is None else end - time.monotonic()
            if left is not None and left <= 0:
                raise TimeoutError("timed out")
            ready = self._wait(left)

    def _deliver_all(self, channel: Channel) -> bool:
        channel.claim()
        first = acknowledges = channel.deliver()
        while acknowledges:  # Celery counts replies and events by the calls of drain_events
            acknowledges = channel.deliver()
        return first is not None

    def _wait(self, timeout: float | None) -> list[Channel]:
        with selectors.DefaultSelector() as selector:
            selector.register(self._wakeup_reader(), selectors.EVENT_READ)
            for channel in list(self._queues):
                if channel.can_consume():
                    if channel.prefetch.pending:
                        return [channel]
                    selector.register(self._listener(channel), selectors.EVENT_READ, channel)
            ready = [key.data for key, _ in selector.select(timeout)]
        if None not in ready:
            return ready
        self._clear_wakeup()
        return list(self._queues)

    # --- in an event loop ---

    def attach(self, hub: Any) -> None:
        self._hub = hub
        hub.add_reader(self._wakeup_reader().fileno(), self._on_wakeup)
        hub.on_tick.add(self._register)

    def _register(self) -> None:
        """Update the descriptors of the event loop. It calls this before each wait."""
        for channel in list(self._queues):
            if self._postponed or not channel.can_consume():
                if channel in self._listeners:
                    self._unregister(self._listeners[channel].fileno())
            elif channel.prefetch.pending:
                self.wake()
            elif channel not in self._listeners:
                self.run(self._open_listeners)
                self.wake()
            elif (descriptor := self._listeners[channel].fileno()) not in self._hub.readers:
                self._hub.add_reader(descriptor, self._on_readable, channel)

    def _open_listeners(self) -> None:
        for channel in list(self._queues):
            self._listener(channel)

    def _unregister(self, descriptor: int) -> None:
        if self._hub is not None and descriptor in self._hub.readers:
            self._hub.remove_reader(descriptor)

    def _on_readable(self, channel: Channel) -> None:
        if not channel.prefetch.pending:
            self.run(channel.claim)
            if channel.prefetch.pending and not self._has_mailbox(channel):
                self._deliver_commands()
            channel.deliver()

    def _has_mailbox(self, channel: Channel) -> bool:
        return any(queue.endswith(MAILBOX) for queue in self._queues.get(channel, ()))

    def _deliver_commands(self) -> None:
        """A task must not overtake an earlier command, such as its revocation."""
        for channel in list(filter(self._has_mailbox, self._queues)):
            self.run(channel.claim)
            while channel.deliver() is not None:
                pass

    def _on_wakeup(self) -> None:
        # One message for each turn of the loop. The solo pool runs a task during its delivery, and
        # the loop sends the acknowledgement, which must not wait for the next task.
        self._clear_wakeup()
        for channel in list(self._queues):
            if channel.prefetch.pending:
                self.run(channel.claim)
            if channel.deliver() is not None:
                break

    def run(self, call: Callable[[], object]) -> None:
        """Call the database. In an event loop, postpone the call after a transient error.

        A connection error would make the worker return its unacknowledged messages, including those
        whose tasks are running. The handle reconnects by itself, and their leases may well survive.
        """
        if self._postponed:
            self._postponed.append(call)
            return
        try:
            call()
        except TRANSIENT as error:
            if self._hub is None:
                raise
            self._postponed.append(call)
            self._hub.call_later(self._outage.delay_after(error), self._retry)

    def _retry(self) -> None:
        delay = 0.0
        try:
            self._run_postponed()
            self._outage.end()
        except TRANSIENT as error:
            delay = self._outage.delay_after(error)
        finally:
            if self._postponed and self._hub is not None:
                self._hub.call_later(delay, self._retry)

    def _run_postponed(self) -> None:
        while self._postponed:
            call = self._postponed.popleft()
            try:
                call()
            except TRANSIENT:
                self._postponed.append(call)  # an acknowledgement behind it may make space
                raise
