"""A TCP relay between a client and one MongoDB server, which loses, delays or holds a command."""

import contextlib
import socket
import socketserver
import struct
import threading
from collections.abc import Callable
from dataclasses import dataclass

import bson
import pymongo

from support.mongodb import TIMEOUT
from support.waiting import DEADLINE, join, wait_until_set

HEADER = struct.Struct("<iiii")  # the length, two message ids and the opcode
OP_MSG = 2013
BODY = HEADER.size + 5  # after the flags and the kind of the first section
OF_THE_DRIVER = {"hello", "ismaster", "isMaster", "endSessions"}


@dataclass
class Fault:
    """What happens to the first command that `matches` accepts. The client never gets its reply.

    Attributes:
        delivery: When the server gets it: "now", "never", or "late", which is at `Relay.heal`.
        outage: "" closes only its connection. "reset" closes all, also new ones, and "hang" leaves
            them open but silent.
        command: The command, once it has been sent.
    """

    matches: Callable[[dict], bool]
    delivery: str
    outage: str = ""
    command: dict | None = None


def nth(number):
    """Match the command after `number` others."""
    countdown = iter(range(number, -1, -1))
    return lambda _: next(countdown) == 0


def named(name):
    return lambda command: next(iter(command)) == name


class Relay(socketserver.ThreadingTCPServer):
    """`url` is the given URL with the address of the relay."""

    def __init__(self, url):
        super().__init__(("127.0.0.1", 0), _Link)
        self._direct = url
        address, _, database = url.removeprefix("mongodb://").partition("/")
        host, _, port = address.partition(":")
        self.target = host, int(port)
        self.url = f"mongodb://127.0.0.1:{self.server_address[1]}/{database}?directConnection=true"
        self.lock, self.links = threading.Lock(), set()
        self.fault, self.outage, self.held = None, "", None
        self.last_name = ""  # of the latest command
        self._sessions = {}  # those with a transaction
        self._thread = threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True)
        self._thread.start()

    def server_close(self):
        self.shutdown()
        join(self._thread)
        self.outage = "reset"
        for link in list(self.links):
            link.close()
        super().server_close()  # joins the threads of the links

    def is_hit(self, link, command) -> bool:
        """Return whether the fault applies to a command, and if so, begin its outage."""
        with self.lock:
            if command.get("startTransaction"):
                self._sessions[command["lsid"]["id"]] = command["lsid"]
            fault, self.last_name = self.fault, next(iter(command))
            if not fault or fault.command or not fault.matches(command):
                return False
            link.fault, self.outage, fault.command = fault, fault.outage, command
        return True

    def deliver(self):
        """Send the command that was held, and wait until the server has executed it."""
        if self.held:
            (link, message), self.held = self.held, None
            link.forward(message)
            wait_until_set(link.answered)

    def heal(self):
        """Deliver, abort the transactions that the outage has left open, and end the outage."""
        self.deliver()
        for link in list(self.links):
            wait_until_set(link.answered)
        if self._sessions:
            with pymongo.MongoClient(self._direct, timeoutMS=1000 * TIMEOUT) as client:
                client.admin.command("killSessions", list(self._sessions.values()))
            self._sessions.clear()
        for link in list(self.links):
            link.close()
        self.fault, self.outage = None, ""


class _Link(socketserver.StreamRequestHandler):
    """One connection of the client, and its connection to the server."""

    disable_nagle_algorithm = True
    fault = None

    def handle(self):
        relay, self.answered = self.server, threading.Event()
        self.answered.set()
        with socket.create_connection(relay.target, DEADLINE) as self.upstream:
            self.upstream.settimeout(None)
            replies = threading.Thread(target=self._pass_replies, daemon=True)
            relay.links.add(self)
            replies.start()
            try:
                with contextlib.suppress(OSError):
                    self._pass_requests()
            finally:
                if self.fault is None:  # the server must not notice early that the client left
                    wait_until_set(self.answered)
                    self.close()
                replies.join()  # no deadline: the relay closes all links
                relay.links.discard(self)

    def _pass_requests(self):
        relay = self.server
        while relay.outage != "reset" and (message := _read(self.rfile)):
            if relay.outage or self.fault:
                continue
            command = _command(message)
            if command is None:
                self.upstream.sendall(message)
            elif relay.is_hit(self, command):
                self._fail(message)
            else:
                self.forward(message)

    def forward(self, message):
        self.answered.clear()
        try:
            self.upstream.sendall(message)
        except OSError:  # the link was closed after the request had arrived, so no reply will come
            self.answered.set()
            raise

    def _fail(self, message):
        relay, fault = self.server, self.fault
        if fault.delivery == "now":
            self.forward(message)
            wait_until_set(self.answered)
        elif fault.delivery == "late":
            relay.held = self, message
        for link in {"": [self], "reset": list(relay.links), "hang": []}[fault.outage]:
            _shut(link.connection)

    def _pass_replies(self):
        with self.upstream.makefile("rb") as stream, contextlib.suppress(OSError):
            while message := _read(stream):
                is_lost = self.fault or self.server.outage
                self.answered.set()
                if not is_lost:
                    self.connection.sendall(message)
        self.close()  # first, so that a later `forward` fails
        self.answered.set()

    def close(self):
        _shut(self.connection)
        _shut(self.upstream)


def _shut(connection):
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _read(stream) -> bytes:
    """The next message, or b"" at the end of the stream."""
    header = stream.read(HEADER.size)
    if len(header) < HEADER.size:
        return b""
    length = HEADER.unpack(header)[0]
    message = header + stream.read(length - HEADER.size)
    return message if len(message) == length else b""


def _command(message) -> dict | None:
    """The command of a request, unless the driver sent it on its own."""
    if HEADER.unpack_from(message)[3] != OP_MSG:
        return None
    [length] = struct.unpack_from("<i", message, BODY)
    command = bson.decode(message[BODY : BODY + length])
    return None if next(iter(command)) in OF_THE_DRIVER else command
