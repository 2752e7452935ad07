"""RemoteJobStore: a queue on a server, which executes each call with its own clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Renewer
from velocity._core.errors import DatabaseClosedError
from velocity.py.api.queue.events import RENEW, Targets
from velocity.py.api.queue.store import NO_KEYWORDS, VERBS, JobStore, call_fields
from velocity.py.client.connection import SILENCE
from velocity.py.client.fast_path import result_of
from velocity.py.client.pool import Pool, silence_for
from velocity.py.wire.features import QUEUE_EVENTS, Features
from velocity.py.wire.frames import CALL, MESSAGE_MAX
from velocity.py.wire.values import call_encoder, encode_value

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.client.remote import RemoteBackend

SLICE_SHARE = 0.8  # of the time after which the client would probe a silent server


class _NoEventsError(Exception):
    """The server has an earlier release. Nothing was sent."""


class RemoteJobStore(JobStore):
    """For a server of 0.2.0, JobStore translates the calls that it lacks."""

    has_rules = True

    def __init__(self, backend: RemoteBackend, jobs: Collection) -> None:
        super().__init__(jobs)
        self._backend, self._pool = backend, backend.pool
        self._encode = {
            verb: call_encoder(
                call_fields(verb, jobs), backend.default, MESSAGE_MAX, jobs._native_types
            )
            for verb in VERBS
        }
        # A probe is a handshake, which a server that holds the GIL would fail.
        self.wait_slice = min(self.wait_slice, SLICE_SHARE * silence_for(self._pool.timeout))
        # Renewals never wait for a connection, and under gevent share none with the greenlets.
        self._renewals = self._pool.separate()

    def _write(self, verb: str, args: tuple[Any, ...]) -> Any:
        try:
            payload = self._encode[verb](args, NO_KEYWORDS)
            return result_of(self._pool.exchange(CALL, payload, False))
        finally:
            self._backend.writes.count += 1

    def _write_or_translate(self, pool: Pool, verb: str, args: tuple[Any, ...]) -> Any:
        def payload(features: Features) -> bytes:
            if QUEUE_EVENTS not in features:
                raise _NoEventsError
            return self._encode[verb](args, NO_KEYWORDS)

        is_idempotent = verb == "enable" or (verb == "apply" and args[0] == RENEW)
        try:
            return result_of(pool.exchange(CALL, payload, is_idempotent))
        except _NoEventsError:
            pass
        finally:
            self._backend.writes.count += 1
        return getattr(JobStore, verb)(self, *args)

    def enable(self, *args: Any) -> None:
        self._write_or_translate(self._pool, "enable", args)

    def take(self, *args: Any) -> Any:
        return self._write_or_translate(self._pool, "take", args)

    def apply(self, *args: Any) -> Any:
        return self._write_or_translate(self._pool, "apply", args)

    def change_leases(self, event: int, jobs: Targets, duration: int) -> Any:
        return self._write_or_translate(self._renewals, "apply", (event, jobs, duration, 0))

    def put(self, *args: Any) -> Any:
        return self._write("put", args)

    def claim(self, *args: Any) -> Any:
        return self._write("claim", args[:6])  # without the worker

    def change(self, *args: Any) -> Any:
        return self._write("change", args)

    def renew(self, *args: Any) -> Any:
        payload = self._encode["renew"](args, NO_KEYWORDS)
        return result_of(self._renewals.exchange(CALL, payload, True))  # it may be sent twice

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
            return renewer.run(batches=True)
        batches = QUEUE_EVENTS in connection.server_info.features
        if connection.native is None:
            self._renewals.keep(connection)
            return renewer.run(batches=batches)
        call = self._encode["apply" if batches else "renew"]((), NO_KEYWORDS)
        head = call.removesuffix(encode_value([]))
        timeout = max(connection.silence, SILENCE)
        leases = renewer.run(None, connection.native, head, timeout, batches)
        if leases is None:
            self._renewals.keep(connection)  # for change_leases
        else:
            connection.close()
        return leases

    def close(self) -> None:
        self._renewals.close()
