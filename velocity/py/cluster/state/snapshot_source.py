"""An outgoing Raft snapshot: a thread produces its bytes as fast as the follower takes them."""

import threading
from collections import deque
from collections.abc import Callable

from velocity._core.loggers import logger
from velocity.py.cluster.raft.state_machine import Chunk

CHUNK_SIZE = 1 << 20  # bytes
CHUNKS_AHEAD = 4  # that are kept in memory until the follower has them


class _ClosedError(Exception):
    """Ends the thread of a snapshot that is no longer needed."""


class SnapshotSource:
    """A `Snapshot` (raft/state_machine.py).

    Args:
        produce: Sets `at`, and then calls `write` with all bytes.
        flush: Persists the local writes in a chunk: what another node has must not be lost here.
    """

    def __init__(
        self, produce: Callable[[SnapshotSource], None], flush: Callable[[], None]
    ) -> None:
        self.at: tuple[int, int] | None = None
        self.failed = False
        self._flush = flush
        self._buffer = bytearray()  # the bytes that are not in a chunk yet
        self._chunks: deque[Chunk] = deque()
        self._first = 0  # the number of the first of them
        self._changed = threading.Condition()
        self._closed = False
        self.thread = threading.Thread(
            target=self._run, args=[produce], name="velocity-snapshot", daemon=True
        )
        self.thread.start()

    def _run(self, produce: Callable[[SnapshotSource], None]) -> None:
        try:
            produce(self)
            self._add_chunk(is_last=True)
        except Exception as error:
            self.failed = True
            if not self._closed:
                logger.warning(
                    "cannot create the snapshot that another node needs to catch up: %s", error
                )

    def write(self, data: bytes) -> None:
        """Append bytes. This waits for the follower, until `close` is called."""
        self._buffer += data
        while len(self._buffer) > CHUNK_SIZE:
            self._add_chunk(is_last=False)

    def check_open(self) -> None:
        """End the producing thread if the snapshot is no longer needed."""
        if self._closed:
            raise _ClosedError

    def _add_chunk(self, is_last: bool) -> None:
        chunk = Chunk(bytes(self._buffer[:CHUNK_SIZE]), is_last)
        del self._buffer[:CHUNK_SIZE]
        self._flush()
        with self._changed:
            self._changed.wait_for(lambda: self._closed or len(self._chunks) < CHUNKS_AHEAD)
            self.check_open()
            self._chunks.append(chunk)

    def chunk(self, part: int) -> Chunk | None:
        with self._changed:
            while self._first < part and self._chunks:
                self._chunks.popleft()
                self._first += 1
                self._changed.notify()
            return self._chunks[0] if self._chunks else None

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._chunks.clear()
            self._changed.notify()
