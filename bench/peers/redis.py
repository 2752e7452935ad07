"""Redis as a child process, over a Unix socket: msgpack bytes by id."""

import ctypes
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import hiredis

from bench.harness.data import Fields
from bench.harness.packing import pack, unpack
from bench.peers.interface import PackedPeer, Variant
from bench.peers.redis_client import Client

SERVER = "redis-server"
START_S = 120  # includes replaying a large log
PR_SET_PDEATHSIG = 1

if shutil.which(SERVER) is None:
    raise ImportError(f"{SERVER} is not on the PATH")


def _die_with_parent() -> None:
    """Kill the server when the benchmark dies, so that a kill hits the process with the data."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Redis(PackedPeer):
    def __init__(self, directory: Path, *settings: str, socket: str | None = None) -> None:
        """Pass the path *socket* if other clients will connect."""
        # A separate directory, because a socket path is limited to 107 bytes. It can be removed
        # after connecting, since a single-threaded program needs only one connection.
        with tempfile.TemporaryDirectory() as folder:
            socket = socket or f"{folder}/redis.sock"
            self.server = subprocess.Popen(
                [
                    *(SERVER, "--port", "0", "--unixsocket", socket, "--dir", str(directory)),
                    *("--save", "", "--loglevel", "warning", *settings),
                ],
                stdout=subprocess.DEVNULL,
                preexec_fn=_die_with_parent,
            )
            try:
                self.client = self._connect(socket, time.monotonic() + START_S)
            except BaseException:
                self._stop(self.server.kill)
                raise
        self.call = self.client.call

    def _connect(self, socket: str, deadline: float) -> Client:
        """Poll until the server responds. It has no readiness signal to wait for."""
        while True:
            try:
                with closing(Client(socket)) as probe:
                    probe.call("PING")
                return Client(socket)
            except OSError, hiredis.ReplyError:  # not listening yet, or still loading
                if self.server.poll() is not None or time.monotonic() > deadline:
                    raise
                time.sleep(0.001)

    def _stop(self, signal_server: Callable[[], None]) -> None:
        signal_server()
        self.server.wait()

    def get(self, id: str) -> Fields | None:
        packed = self.call("GET", id)
        return None if packed is None else unpack(packed)

    def put(self, id: str, fields: Fields) -> None:
        self.call("SET", id, pack(fields))

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        self.call("MSET", *[each for id, fields in pairs for each in (id, pack(fields))])

    def delete(self, id: str) -> None:
        self.call("DEL", id)

    def count(self) -> int:
        return self.call("DBSIZE")

    def close(self) -> None:
        self.client.close()
        self._stop(self.server.terminate)


def _opener(*settings: str) -> Callable[[Path], Redis]:
    return lambda directory: Redis(directory, *settings)


def _append_only(fsync: str, durability: str) -> Variant:
    settings = ("--appendonly", "yes", "--appendfsync", fsync)
    return Variant("Redis", durability, f"appendfsync {fsync}", _opener(*settings))


VARIANTS = [
    Variant("Redis", "none", "appendonly no", _opener("--appendonly", "no"), persistent=False),
    # Both call write() before they reply. "everysec" delays it by up to 2 s while an fsync runs.
    _append_only("no", "os"),
    _append_only("everysec", "os"),
    _append_only("always", "fsync"),
]
