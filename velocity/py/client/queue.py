"""RemoteJobStore: a queue on a server, which executes each call with its own clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Renewer
from velocity._core.errors import DatabaseClosedError
from velocity.py.api.queue.events import RENEW, Targets
from velocity.py.api.queue.records import ClaimRequest, Taken
from velocity.py.api.queue.store import NO_KEYWORDS, VERBS, JobStore, call_fields
from velocity.py.client.connection import SILENCE
from velocity.py.client.fast_path import result_of
from velocity.py.client.pool import Pool, silence_for
from velocity.py.wire.frames import CALL, MESSAGE_MAX
from velocity.py.wire.values import call_encoder, encode_value

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.client.remote import RemoteBackend

SLICE_SHARE = 0.8  # of the time after which the client would probe a silent server


class RemoteJobStore(JobStore):
    """Sends each operation as one call."""

    has_rules = True

    def __init__(self, backend: RemoteBackend, jobs: Collection) -> None:
        super().__init__(jobs)
        self._backend, self._pool = backend, backend.pool
        self._encode = {
            verb: call_encoder(call_fields(verb, jobs), backend.default, MESSAGE_MAX)
            for verb in VERBS
        }
        # A probe is a handshake, which a server that holds the GIL would fail.
        self.wait_slice = min(self.wait_slice, SLICE_SHARE * silence_for(self._pool.timeout))
        # Renewals never wait for a connection, and under gevent share none with the greenlets.
        self._renewals = self._pool.separate()

    def _write(
        self, pool: Pool, verb: str, args: tuple[Any, ...], is_idempotent: bool = False
    ) -> Any:
        try:
            payload = self._encode[verb](args, NO_KEYWORDS)
            return result_of(pool.exchange(CALL, payload, is_idempotent))
        finally:
            self._backend.writes.count += 1

    def enable(self, feature: str, keys: bool) -> None:
        self._write(self._pool, "enable", (feature, keys), True)

    def put(self, *args: Any) -> Any:
        return self._write(self._pool, "put", args)

    def take(self, request: ClaimRequest) -> Taken | None:
        return Taken.from_wire(self._write(self._pool, "take", (*request,)))

    def apply(self, event: int, jobs: Targets, duration: int, backoff: int) -> Any:
        return self._write(self._pool, "apply", (event, jobs, duration, backoff), event == RENEW)

    def change_leases(self, event: int, jobs: Targets, duration: int) -> Any:
        return self._write(self._renewals, "apply", (event, jobs, duration, 0), event == RENEW)

    # --- reads and renewals ---

    def _read(self, verb: str, *args: Any) -> int:
        payload = self._encode[verb](args, NO_KEYWORDS)
        return int(result_of(self._pool.exchange(CALL, payload, True)))

    def time(self) -> int:
        return self._read("time")

    def wait(self, topics: Sequence[str], duration: int) -> int:
        return self._read("wait", topics, duration)

    def prepare_renewals(self) -> None:
        if (connection := self._renewals.take()).native is None:
            connection.close()  # under gevent, only its creator's thread can use it
        else:
            self._renewals.keep(connection)

    def run_renewer(self, renewer: Renewer) -> Targets | None:
        try:
            connection = self._renewals.take_idle()
        except DatabaseClosedError:
            return None
        if connection is None:
            return renewer.run()
        if connection.native is None:
            self._renewals.keep(connection)
            return renewer.run()
        head = self._encode["apply"]((), NO_KEYWORDS).removesuffix(encode_value([]))
        timeout = max(connection.silence, SILENCE)
        leases = renewer.run(None, connection.native, head, timeout)
        if leases is None:
            self._renewals.keep(connection)  # for change_leases
        else:
            connection.close()
        return leases

    def close(self) -> None:
        self._renewals.close()
