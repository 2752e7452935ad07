"""Long polls and subscriptions on a site whose server state a test can inspect."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

import websocket

from bench.colonyos.client import Client, ErrorReply, result_of
from support.colonyos.sites import COLONY, Site, open_site, spec
from support.waiting import DEADLINE, attempts, eventually, wait_until_set
from velocity import HistoryLostError
from velocity._core.engine import before_commit_wait
from velocity.py.colonyos.server import application

LONG = 10**6  # seconds


class Socket:
    """A WebSocket to /pubsub."""

    def __init__(self, port: int, **options) -> None:
        url = f"ws://127.0.0.1:{port}/pubsub"
        self.raw = websocket.create_connection(url, DEADLINE, **options)

    def subscribe(self, identity, type, /, timeout=LONG, **fields) -> Socket:
        self.raw.send(identity.envelope(type, timeout=timeout, **fields))
        return self

    def receive(self):
        """Return the next payload, or None once the socket is closed."""
        for _ in attempts(lambda: "the server sends only pings"):
            kind, data = self.raw.recv_data(control_frame=True)
            if kind not in (websocket.ABNF.OPCODE_PING, websocket.ABNF.OPCODE_PONG):
                return None if kind == websocket.ABNF.OPCODE_CLOSE else result_of(data)


class WaitingSite:
    """Extends a Site."""

    def __init__(self, site: Site, context) -> None:
        self.site, self.context = site, context

    def __getattr__(self, name):
        return getattr(self.site, name)

    def submit(self, **fields) -> str:
        return self.call(self.user, "submitfuncspec", spec=spec(**fields))["processid"]

    def assign(self, executor=None, timeout=-1):
        return self.call(
            executor or self.executor, "assignprocess", colonyname=COLONY, timeout=timeout
        )

    def send(self, identity, type, /, **fields) -> Client:
        """Send a request on a new connection, without waiting for its reply."""
        client = self.connect()
        client.send(identity.envelope(type, **fields))
        return client

    def send_poll(self, executor, timeout=LONG, colonyname=COLONY, **fields) -> Client:
        fields = {"colonyname": colonyname, "timeout": timeout, **fields}
        return self.send(executor, "assignprocess", **fields)

    def pending(self) -> int:
        return self.on_loop(lambda: self.context.workers.pending)

    def poll(self, executor, **fields) -> Client:
        """Return a client whose long poll is idle."""
        before = self.idle()
        client = self.send_poll(executor, **fields)
        eventually(lambda: self.idle() > before)
        self.settle(before + 1)
        return client

    def idle(self) -> int:
        return sum(len(pool._idle._items) for pool in list(self.context.assigner._pools.values()))

    def settle(self, idle: int) -> None:
        """Wait until the watches are open, and this many executors are idle."""
        eventually(lambda: all(feed.is_open for feed in self.context.feeds))
        self.on_loop(lambda: None)
        eventually(
            lambda: self.on_loop(lambda: (self.context.workers.pending, self.idle())) == (0, idle)
        )

    def on_loop(self, function):
        results = []
        self.context.workers._loop.call_soon_threadsafe(lambda: results.append(function()))
        return eventually(lambda: results, every=0.001)[0]

    def socket(self, **options) -> Socket:
        socket = Socket(self.port, **options)
        self._stack.callback(socket.raw.shutdown)
        return socket

    def subscribe(self, identity, type, /, socket=None, **fields) -> Socket:
        """Return a socket whose subscription is in effect."""
        before = len(self.context.subscribers)
        socket = (socket or self.socket()).subscribe(identity, type, **fields)
        eventually(lambda: len(self.context.subscribers) > before and self.context.feeds[0].is_open)
        eventually(lambda: self.on_loop(lambda: self.context.workers.pending) == 0)
        return socket


@contextmanager
def waiting_site(adapter, **settings) -> Iterator[WaitingSite]:
    with (
        patch.object(application, "Routes", wraps=application.Routes) as routes,
        open_site(adapter, **settings) as site,
    ):
        yield WaitingSite(site, routes.call_args.args[0])


def error_of(call, *arguments, **fields) -> ErrorReply:
    try:
        result = call(*arguments, **fields)
    except ErrorReply as error:
        return error
    raise AssertionError(f"expected an error reply, got {result!r:.200}")


@contextmanager
def held_once(owner, name: str, after: bool) -> Iterator[threading.Event]:
    """Hold the next call of a method, before or after it runs, until the block ends.

    Yields an event that is set when the call is being held.
    """
    method, first = getattr(owner, name), threading.Lock()
    reached, released = threading.Event(), threading.Event()

    def held(*arguments, **keywords):
        before_commit_wait()  # moves the call off the event loop
        if not first.acquire(blocking=False):
            return method(*arguments, **keywords)
        result = method(*arguments, **keywords) if after else None
        reached.set()
        wait_until_set(released)
        return result if after else method(*arguments, **keywords)

    with patch.object(owner, name, held):
        try:
            yield reached
        finally:
            released.set()


@contextmanager
def lost_history(site: WaitingSite) -> Iterator[None]:
    """Make the watch of processes fail, and reopen only after the block."""
    feed = site.context.feeds[0]
    reader = feed._reader

    def fail():
        raise HistoryLostError("the history is lost")

    with held_once(reader, "_open_watch", after=False) as reached:
        reader._watch._poll = fail
        site.on_loop(feed.read_soon)
        wait_until_set(reached)
        yield
