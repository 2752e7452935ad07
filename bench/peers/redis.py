"""Redis as a child process, over a Unix socket: msgpack bytes by id."""

import ctypes
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import msgpack
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from bench.harness.data import Fields
from bench.peers.interface import PackedPeer, Variant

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
        self.find, self.put_packed = self.client.get, self.client.set

    def _connect(self, socket: str, deadline: float) -> redis.Redis:
        """Poll until the server responds. It has no readiness signal to wait for."""
        no_retry = Retry(NoBackoff(), 0)
        while True:
            try:
                client = redis.Redis(
                    unix_socket_path=socket, single_connection_client=True, retry=no_retry
                )
                client.ping()
                return client
            except redis.exceptions.ConnectionError:  # not listening yet, or still loading
                if self.server.poll() is not None or time.monotonic() > deadline:
                    raise
                time.sleep(0.001)

    def _stop(self, signal_server: Callable[[], None]) -> None:
        signal_server()
        self.server.wait()

    def get(self, id: str) -> Fields | None:
        packed = self.find(id)
        return None if packed is None else msgpack.unpackb(packed)

    def put(self, id: str, fields: Fields) -> None:
        self.put_packed(id, msgpack.packb(fields))

    def put_batch(self, pairs: list[tuple[str, Fields]]) -> None:
        self.client.mset({id: msgpack.packb(fields) for id, fields in pairs})

    def delete(self, id: str) -> None:
        self.client.delete(id)

    def count(self) -> int:
        return self.client.dbsize()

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
