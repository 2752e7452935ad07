"""ServerClock: the time of the server, which the leases of all clients follow."""

import time
from datetime import UTC

from velocity.py.api.queue.arguments import SECOND
from velocity.py.mongodb.client.connection import Connection

SAMPLE_LIFETIME = 10 * SECOND
RESOLUTION = SECOND // 1000  # of the server's time


class ServerClock:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._sample = 0, 0  # its expiry on the monotonic clock, and the server's offset from that

    def time(self) -> int:
        expiry, offset = self._sample
        if time.monotonic_ns() >= expiry:
            offset = self._offset()
            self._sample = time.monotonic_ns() + SAMPLE_LIFETIME, offset
        return time.monotonic_ns() + offset

    def _offset(self) -> int:
        """Return the local clock's offset, limited to the range that a reply allows."""
        before = time.monotonic_ns()
        with self._connection.call():
            reported = self._connection.client.admin.command("hello")["localTime"]
        after, local = time.monotonic_ns(), time.time_ns()
        server: int = round(reported.replace(tzinfo=UTC).timestamp() * 1000) * RESOLUTION
        return min(max(local - after, server - after), server + RESOLUTION - before)
