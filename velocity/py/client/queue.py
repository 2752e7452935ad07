"""RemoteJobStore: a queue on a server, which executes each call with its own clock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Renewer
from velocity._core.errors import DatabaseClosedError
from velocity.py.api.queue import events
from velocity.py.api.queue.arguments import FOREVER
from velocity.py.api.queue.events import RENEW, Event, Targets, events_of, needs_current_rules
from velocity.py.api.queue.records import Claimed, ClaimRequest, Taken
from velocity.py.api.queue.store import NO_KEYWORDS, VERBS, JobStore, call_fields
from velocity.py.api.queue.transitions import NO_RULES, transition
from velocity.py.client.connection import SILENCE
from velocity.py.client.fast_path import result_of
from velocity.py.client.older_servers import Call, OlderServerError, adapted, fallbacks_of
from velocity.py.client.pool import Pool, silence_for
from velocity.py.wire.features import QUEUE_EVENTS, Features
from velocity.py.wire.frames import CALL, MESSAGE_MAX
from velocity.py.wire.values import call_encoder, encode_value

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection
    from velocity.py.client.remote import RemoteBackend

SLICE_SHARE = 0.8  # of the time after which the client would probe a silent server
_TIMES = "due", "position", "sequence"


class RemoteJobStore(JobStore):
    """It translates the calls that a server of an earlier release lacks."""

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

    def _write_if_supported(
        self, pool: Pool, verb: str, args: tuple[Any, ...], is_idempotent: bool = False
    ) -> Any:
        """Raises OlderServerError if the server lacks a feature that the call needs."""
        call = Call(VERBS[verb], None, args, NO_KEYWORDS)

        def payload(features: Features) -> bytes:
            supported = adapted(call, fallbacks_of(call), features)
            return self._encode[verb](tuple(supported.args), NO_KEYWORDS)

        try:
            return result_of(pool.exchange(CALL, payload, is_idempotent))
        finally:
            self._backend.writes.count += 1

    def enable(self, feature: str, keys: bool) -> None:
        try:
            self._write_if_supported(self._pool, "enable", (feature, keys), True)
            return
        except OlderServerError:
            pass
        super().enable(feature, keys)

    def put(self, *args: Any) -> Any:
        return self._write("put", args)

    def take(self, request: ClaimRequest) -> Taken | None:
        try:
            result = self._write_if_supported(self._pool, "take", (*request,))
            return Taken.from_wire(result, request)
        except OlderServerError:
            pass
        return super().take(request)

    def change_leases(self, event: int, jobs: Targets, duration: int) -> list[bool]:
        return self.apply(event, jobs, duration, 0, is_renewer=True)

    def apply(
        self, event: int, jobs: Targets, duration: int, backoff: int, *, is_renewer: bool = False
    ) -> list[bool]:
        pool = self._renewals if is_renewer else self._pool
        args = event, jobs, duration, backoff
        try:
            applied: list[bool] = self._write_if_supported(pool, "apply", args, event == RENEW)
            return applied
        except OlderServerError:
            pass
        if needs_current_rules(event, duration, backoff) or event >= events.UNCLAIM:
            return super().apply(*args)  # with conditional writes
        return [self._apply_as_change(*each) for each in events_of(*args)]

    # --- the calls of 0.2.0 ---

    def claim(self, request: ClaimRequest) -> list[Claimed]:
        terms = request.lease, request.max_attempts, request.token, request.resent
        jobs = self._write("claim", (request.topics, request.limit, *terms))
        return [Claimed(*job) for job in jobs]

    def change(self, *args: Any) -> Any:
        return self._write("change", args)

    def renew(self, *args: Any) -> Any:
        payload = self._encode["renew"](args, NO_KEYWORDS)
        return result_of(self._renewals.exchange(CALL, payload, True))  # it may be sent twice

    def _apply_as_change(self, id: str, event: Event) -> Any:
        if event.kind == RENEW:
            return self.renew(id, event.token, event.duration)
        if event.kind == events.EXTEND:
            return self.change(id, event.token, {}, event.duration, 0)
        if event.kind == events.DONE:
            keep = event.duration
            done = {**(event.fields or {}), "state": "done"} if keep else None
            return self.change(id, event.token, done, 0, 0 if keep == FOREVER else keep)
        if (job := self.jobs.get(id)) is None:
            return False
        now = job["due"] - 1  # the server checks the lease, and counts a delay from its own time
        if (change := transition(job.to_dict(), event, NO_RULES, now)) is None:
            return False
        fields = {name: value for name, value in change.fields.items() if name not in _TIMES}
        if event.kind == events.RETURN:
            fields["position"] = change.fields["due"]
        return self.change(id, event.token, fields, max(0, change.fields["due"] - now), 0)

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
