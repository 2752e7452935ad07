"""One job queue in each of VelocityDB, Redis and PostgreSQL.

Every call is one committed write. A claimed job stays stored until it is done, so that it can be
recovered if its worker dies.
"""

from typing import Any, Protocol

import velocity
from bench.workloads.queues.servers import QUEUE

LEASE_S = 3_600
WAIT_S = 1  # never elapses, since a job is always ready


class Store(Protocol):
    def put(self, body: bytes) -> object: ...

    def claim(self) -> tuple[Any, bytes]:
        """Return the argument for `done`, and the body of the oldest job."""

    def done(self, job: Any) -> bool: ...

    def remaining(self) -> int:
        """Return the number of stored jobs, after any maintenance that the store requires."""


class VelocityQueue:
    def __init__(self, db: velocity.VelocityDB) -> None:
        self._queue = db.queue(QUEUE, lease=LEASE_S)

    def put(self, body: bytes) -> object:
        return self._queue.put(body)

    def claim(self) -> tuple[Any, bytes]:
        job = self._queue.claim(wait=WAIT_S)
        return job, job.body

    def done(self, job: Any) -> bool:
        return job.done()

    def remaining(self) -> int:
        return len(self._queue.jobs)


class RedisQueue:
    def __init__(self, client: Any) -> None:
        self._call = client.call

    def put(self, body: bytes) -> object:
        return self._call("LPUSH", "ready", body)

    def claim(self) -> tuple[Any, bytes]:
        body = self._call("BLMOVE", "ready", "held", "RIGHT", "LEFT", WAIT_S)
        return body, body

    def done(self, job: Any) -> bool:
        return self._call("LREM", "held", -1, job) == 1  # searches from the oldest job

    def remaining(self) -> int:
        return self._call("LLEN", "ready") + self._call("LLEN", "held")


class PostgresQueue:
    SETUP = (
        "CREATE TABLE jobs (id bigserial PRIMARY KEY, body bytea NOT NULL, due timestamptz)",
        "CREATE INDEX ON jobs (id) WHERE due IS NULL",
        "SET enable_seqscan = off",  # the statistics are those of an empty table
    )
    CLAIM = f"""UPDATE jobs SET due = now() + interval '{LEASE_S} seconds' WHERE id = (
        SELECT id FROM jobs WHERE due IS NULL ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)
        RETURNING id, body"""

    def __init__(self, connection: Any) -> None:
        """*connection* must be in autocommit mode. psycopg prepares repeated statements."""
        self._execute = connection.cursor(binary=True).execute
        for statement in self.SETUP:
            self._execute(statement)

    def put(self, body: bytes) -> object:
        return self._execute("INSERT INTO jobs (body) VALUES (%s)", [body])

    def claim(self) -> tuple[Any, bytes]:
        return self._execute(self.CLAIM).fetchone()

    def done(self, job: Any) -> bool:
        return self._execute("DELETE FROM jobs WHERE id = %s", [job]).rowcount == 1

    def remaining(self) -> int:
        self._execute("VACUUM (TRUNCATE false) jobs")  # dead rows would slow down later claims
        return self._execute("SELECT count(*) FROM jobs").fetchone()[0]
