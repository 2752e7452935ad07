"""The servers of served.py, and their clients: VelocityDB and Redis, on three transports each.

VelocityDB runs in memory-first mode. Redis holds msgpack bytes, and has an append-only file. Both
log each write before they reply, and sync in the background. Both use the same certificates for
TLS, and require a client certificate.
"""

import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import velocity
from bench.harness.data import document, document_id
from bench.harness.network import free_ports
from bench.harness.packing import pack, unpack
from bench.harness.tables import VELOCITY
from bench.harness.timing import WrongAnswerError
from velocity.py.tools.cli.admin.certificates import make_certificates

COUNT, BATCH = 10_000, 100  # documents
STEP = 7  # between the documents of consecutive calls
HOST = "127.0.0.1"
START_S = 30
# For IPC, VelocityDB uses share=True, and Redis a Unix socket.
IPC, TCP, TLS = TRANSPORTS = "IPC", "TCP", "TLS"
OPERATIONS = ("get", "put", "compare_and_swap", "get_many(100)", "put_many(100)")

IDS = [document_id(number) for number in range(COUNT)]
DOCUMENTS = [document(number) | {"state": "waiting"} for number in range(COUNT)]
PAIRS = list(zip(IDS, DOCUMENTS))

REDIS_SWAP = """
local fields = cmsgpack.unpack(redis.call('GET', KEYS[1]))
local expected, value = cmsgpack.unpack(ARGV[1]), cmsgpack.unpack(ARGV[2])
for name, each in pairs(expected) do if fields[name] ~= each then return 0 end end
for name, each in pairs(value) do fields[name] = each end
redis.call('SET', KEYS[1], cmsgpack.pack(fields))
return 1
"""
OWNER = """
import sys, threading, velocity
db = velocity.open(sys.argv[1], share=True)
db.create_collection("users")
for tls in None, velocity.TLSConfig(*sys.argv[2:]):
    print(velocity.serve(db, "127.0.0.1:0", tls=tls).addresses[0], flush=True)
busy = threading.Event()
def listen():
    for line in sys.stdin:
        busy.set() if line == "busy\\n" else busy.clear()
threading.Thread(target=listen, daemon=True).start()
while busy.wait():
    sum(range(1000))
"""

Calls = dict[str, Callable[[int], object]]  # by operation; the argument selects the documents


@dataclass(frozen=True)
class Endpoint:
    """One store on one transport."""

    store: str
    transport: str
    address: str
    certificates: tuple[str, ...]  # paths of the CA certificate, the certificate and its key
    pid: int  # of the server
    directory: Path  # of its data

    def connect(self, stack: ExitStack) -> Calls:
        return (_velocity_calls if self.store == VELOCITY else _redis_calls)(self, stack)


def _batch(items: list[Any], n: int) -> list[Any]:
    start = n % (COUNT - BATCH + 1)
    return items[start : start + BATCH]


def _velocity_calls(endpoint: Endpoint, stack: ExitStack) -> Calls:
    if endpoint.transport == IPC:
        db = velocity.open(endpoint.address, share=True)
    else:
        tls = velocity.TLSConfig(*endpoint.certificates) if endpoint.transport == TLS else None
        db = velocity.connect(endpoint.address, tls=tls)
    users = stack.enter_context(db).collection("users")
    return {
        "get": lambda n: users[IDS[n % COUNT]].to_dict(),
        "put": lambda n: users.put(IDS[n % COUNT], DOCUMENTS[n % COUNT]),
        "compare_and_swap": lambda n: users.compare_and_swap(
            IDS[n % COUNT], {"state": "waiting"}, {"age": n % 90}
        ),
        "get_many(100)": lambda n: [each.to_dict() for each in users.get_many(_batch(IDS, n))],
        "put_many(100)": lambda n: users.put_many(_batch(PAIRS, n)),
    }


def _redis_calls(endpoint: Endpoint, stack: ExitStack) -> Calls:
    from bench.peers.redis_client import Client

    address, tls = endpoint.address, None
    if endpoint.transport != IPC:
        address = HOST, int(address.rpartition(":")[2])
    if endpoint.transport == TLS:
        ca, certificate, key = endpoint.certificates
        tls = ssl.create_default_context(cafile=ca)
        tls.load_cert_chain(certificate, key)
    call = stack.enter_context(closing(Client(address, tls))).call
    swap = call("SCRIPT", "LOAD", REDIS_SWAP)
    return {
        "get": lambda n: unpack(call("GET", IDS[n % COUNT])),
        "put": lambda n: call("SET", IDS[n % COUNT], pack(DOCUMENTS[n % COUNT])),
        "compare_and_swap": lambda n: call(
            "EVALSHA", swap, 1, IDS[n % COUNT], pack({"state": "waiting"}), pack({"age": n % 90})
        ),
        "get_many(100)": lambda n: [unpack(each) for each in call("MGET", *_batch(IDS, n))],
        "put_many(100)": lambda n: call(
            "MSET", *[each for id, fields in _batch(PAIRS, n) for each in (id, pack(fields))]
        ),
    }


def load(calls: Calls) -> None:
    """Write all documents through one client, and verify the results of its calls."""
    for start in range(0, COUNT, BATCH):
        calls["put_many(100)"](start)
    calls["compare_and_swap"](0)
    swapped = calls["get"](0) == DOCUMENTS[0] | {"age": 0}
    if not swapped or calls["get_many(100)"](COUNT - BATCH) != DOCUMENTS[-BATCH:]:
        raise WrongAnswerError("served: a document differs from what was written")


class Servers:
    """Starts the servers. *stack* stops them."""

    def __init__(self, folder: Path, stack: ExitStack, with_redis: bool) -> None:
        self._stack = stack
        make_certificates(str(folder), {"both": [HOST]})
        self._certificates = tuple(str(folder / n) for n in ("ca.pem", "both.pem", "both.key"))
        self.endpoints: list[Endpoint] = []
        self._start_owner(folder / "data")
        if with_redis:
            self._start_redis(folder / "redis")

    def _start(self, *command: str, **options: Any) -> subprocess.Popen[str]:
        process = self._stack.enter_context(subprocess.Popen(command, text=True, **options))
        self._stack.callback(process.terminate)
        return process

    def _add_endpoints(self, store: str, addresses: list[str], pid: int, directory: Path) -> None:
        for transport, address in zip(TRANSPORTS, addresses, strict=True):
            self.endpoints.append(
                Endpoint(store, transport, address, self._certificates, pid, directory)
            )

    def _start_owner(self, directory: Path) -> None:
        command = (sys.executable, "-c", OWNER, str(directory), *self._certificates)
        self._owner = self._start(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        tcp, tls = (self._owner.stdout.readline().strip() for _ in range(2))
        self._add_endpoints(VELOCITY, [str(directory), tcp, tls], self._owner.pid, directory)

    def _start_redis(self, folder: Path) -> None:
        folder.mkdir()
        # A separate directory, because a socket path is limited to 107 bytes.
        socket = Path(self._stack.enter_context(tempfile.TemporaryDirectory()), "redis.sock")
        tcp, tls = map(str, free_ports(2))
        ca, certificate, key = self._certificates
        server = self._start(
            *("redis-server", "--save", "", "--dir", str(folder), "--unixsocket", str(socket)),
            *("--bind", HOST, "--port", tcp, "--tls-port", tls, "--tls-ca-cert-file", ca),
            *("--tls-cert-file", certificate, "--tls-key-file", key),
            *("--appendonly", "yes", "--appendfsync", "everysec"),
            stdout=subprocess.DEVNULL,
        )
        deadline = time.monotonic() + START_S
        while not socket.exists():
            if server.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError("redis-server did not start. It must be built with TLS support")
            time.sleep(0.01)
        self._add_endpoints(
            "Redis", [str(socket), f"{HOST}:{tcp}", f"{HOST}:{tls}"], server.pid, folder
        )

    @contextmanager
    def busy_owner(self) -> Iterator[None]:
        """Keep the owner's main thread in a Python loop, which competes for its GIL."""
        print("busy", file=self._owner.stdin, flush=True)
        yield
        print("idle", file=self._owner.stdin, flush=True)
