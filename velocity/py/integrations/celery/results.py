"""ResultBackend: Celery's result backend."""

import math
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from contextvars import ContextVar
from typing import Any
from urllib.parse import quote, urlencode

from celery import states
from celery.exceptions import TimeoutError
from celery.result import GroupResult
from kombu.utils.functional import retry_over_time

import velocity
from velocity.py.api.queue.outages import FULL
from velocity.py.integrations.celery import framework, task_writes
from velocity.py.integrations.celery.chords import Chord, Write
from velocity.py.integrations.celery.storage import CHORDS, RESULTS, collection, masked
from velocity.py.integrations.celery.updates import updates
from velocity.py.integrations.databases import database

Meta = dict[str, Any]
Callback = Callable[..., object] | None

INTERVAL = 0.5  # seconds between two calls of `on_interval`, unless the caller specifies it

# The result of a chord's task, which is stored in the transaction that counts the task.
_deferred: ContextVar[list[Write] | None] = ContextVar("velocity_deferred", default=None)


class ResultBackend(framework.Backend):
    """A Celery result backend that keeps results and chords in VelocityDB.

    Set `result_backend` to a URL that `velocity.from_url` accepts, or to `"velocity://"` for the
    broker's database. The methods are those of Celery's key-value backends.
    `result_backend_transport_options` may have these keys:

    - `retry_policy`: How calls are retried while the database is unavailable (default 20 times).
    - `token`: The access token for the server in the URL.
    """

    key_t = str
    supports_autoexpire = supports_native_join = True
    supports_result_compression = supports_failure_expires = True
    _has_collections = False

    def __init__(self, app: Any, url: str | None = None, **kwargs: Any) -> None:
        if url in (None, "velocity://"):
            url = app.conf.broker_write_url
        super().__init__(app=app, url=url, **kwargs)
        failure_expires = app.conf.get("result_failure_expires")
        self._failure_expires = (
            self.expires if failure_expires is None else self.prepare_expires(failure_expires)
        )
        options = app.conf.result_backend_transport_options or {}
        self.retry_policy: dict[str, Any] = {**self.retry_policy, **options.get("retry_policy", {})}
        self._url_with_token = str(url)
        if (token := options.get("token")) is not None:  # Celery's reports show this URL's query
            separator = "&" if "?" in self._url_with_token else "?"
            self._url_with_token += separator + urlencode({"token": token}, quote_via=quote)

    def __reduce__(self, args: Any = (), kwargs: Any = None) -> Any:
        return super().__reduce__(
            args, {**(kwargs or {}), "url": self.url, "expires": self.expires}
        )

    @property
    def database(self) -> velocity.VelocityDB:
        """The database. It is opened on first use, which is after a worker has forked its pool."""
        return database(self._url_with_token)

    @property
    def _results(self) -> velocity.Collection:
        return collection(self.database, RESULTS)

    def as_uri(self, include_password: bool = False) -> str:
        """Return the URL for log output, by default without its token."""
        return str(self.url) if include_password else masked(self.url or "")

    def on_task_call(self, producer: Any, task_id: str) -> dict[str, Any]:
        """Create the collections before the tasks that need them can fill the database."""
        if not self._has_collections and self.url == self.app.conf.broker_write_url:
            self._has_collections = True
            with suppress(velocity.VelocityError):  # the first use tries again
                for name in RESULTS, CHORDS:
                    collection(self.database, name)
        return {}

    def exception_safe_to_retry(self, exc: Exception) -> bool:
        """Return whether `result_backend_always_retry` applies to this exception."""
        return isinstance(exc, velocity.UnavailableError)

    def _retried(self, call: Callable[[], Any]) -> Any:
        """Repeat an idempotent call while the database is unavailable."""
        return retry_over_time(call, velocity.UnavailableError, **self.retry_policy)

    # --- keys and values ---

    def get(self, key: str) -> Any:
        """Return the serialized value of a key, or None."""
        try:
            document = self._retried(lambda: self._results.get(key))
        except FULL:
            if RESULTS in self.database.list_collections():
                raise
            return None  # there was no space to create the collection
        return None if document is None else document["value"]

    def mget(self, keys: list[str]) -> list[Any]:
        """Return the serialized value of each key, or None."""
        documents = self._retried(lambda: self._results.get_many(keys))
        return [None if document is None else document["value"] for document in documents]

    def set(self, key: str, value: str | bytes) -> None:
        """Store a serialized value."""
        self._write(key, value, None)

    def _write(self, key: str, value: str | bytes, state: str | None) -> None:
        ttl = (self._failure_expires if state == states.FAILURE else self.expires) or None
        fields = {"key": key, "state": state, "value": value}
        if (deferred := _deferred.get()) is not None:
            deferred.append((key, fields, ttl))
            return
        write = task_writes.Write(
            alone=lambda: self._retried(lambda: self._results.put(key, fields, ttl=ttl)),
            within=lambda tx: tx.put(self._results.name, key, fields, ttl=ttl),
            result_key=key,
        )
        task_writes.apply(self._retried(lambda: self.database), write)

    def delete(self, key: str) -> None:
        """Delete a key."""
        self._retried(lambda: self._results.delete(key))

    # --- waiting ---

    def get_many(
        self,
        task_ids: Iterable[str],
        timeout: float | None = None,
        interval: float | None = INTERVAL,
        no_ack: bool = True,
        on_message: Callback = None,
        on_interval: Callback = None,
        max_iterations: int | None = None,
        READY_STATES: frozenset[str] = states.READY_STATES,
    ) -> Iterator[tuple[str, Meta]]:
        """Yield the id and the result of each task as soon as it is ready.

        Raises:
            celery.exceptions.TimeoutError: Some tasks were not ready within `timeout` seconds.
        """
        pending, cache = {}, framework.result_cache(self)
        for id in dict.fromkeys(task_ids):
            if (cached := cache.get(id)) and cached["status"] in READY_STATES:
                yield id, cached
            else:
                pending[self.get_key_for_task(id)] = id
        if not pending:
            return
        end, intervals = time.monotonic() + (math.inf if timeout is None else timeout), 0
        results = self._retried(lambda: self._results)
        stream = updates(results, pending, interval or INTERVAL, end, self._retried)
        with closing(stream):
            for document in stream:
                if document is None:
                    if (intervals := intervals + 1) == max_iterations:
                        return
                    if on_interval is not None:
                        on_interval()
                    continue
                meta = self.decode_result(document["value"])
                if on_message is not None:
                    on_message(meta)
                if meta["status"] in READY_STATES:
                    id = pending.pop(document.id)
                    cache[id] = meta
                    yield id, meta
        if pending:
            raise TimeoutError("The operation timed out.")

    def wait_for(
        self,
        task_id: str,
        timeout: float | None = None,
        interval: float | None = INTERVAL,
        no_ack: bool = True,
        on_interval: Callback = None,
        on_message: Callback = None,
    ) -> Meta:
        """Wait until a task is ready, and return its result."""
        framework.warn_if_eager(self)
        [(_, meta)] = self.get_many([task_id], timeout, interval, no_ack, on_message, on_interval)
        return meta

    def wait_for_pending(
        self,
        result: Any,
        timeout: float | None = None,
        interval: float | None = INTERVAL,
        no_ack: bool = True,
        on_message: Callback = None,
        on_interval: Callback = None,
        callback: Callback = None,
        propagate: bool = True,
    ) -> Any:
        """Implement `AsyncResult.get`."""
        meta = self.wait_for(result.id, timeout, interval, no_ack, on_interval, on_message)
        framework.cache_result(result, meta)
        if on_interval is not None and meta["status"] in states.PROPAGATE_STATES:
            on_interval()  # raises the error of a parent, if that has caused the failure
        return result.maybe_throw(propagate=propagate, callback=callback)

    # --- chords ---

    def apply_chord(self, header_result_args: Any, body: Any, **kwargs: Any) -> None:
        """Prepare a chord, before the tasks of its header are sent."""
        group_id, members = header_result_args
        lazy = type(members) not in (list, tuple)  # a generator, which must not be consumed yet
        nested = not lazy and any(isinstance(member, GroupResult) for member in members)
        header = self.app.GroupResult(group_id, members) if nested else None
        # A redelivered task sends the rest of its chain again, including a chord that has ended.
        task = self.app.current_worker_task
        repeated = bool(task and (task.request.delivery_info or {}).get("redelivered"))
        self._retried(lambda: Chord(self, group_id).begin(header, again=not repeated))

    def set_chord_size(self, group_id: str, chord_size: int) -> None:
        """Set the number of tasks that a chord waits for."""
        self._retried(lambda: Chord(self, group_id).set_size(chord_size))

    def add_to_chord(self, group_id: str, result: Any) -> None:
        """Make a chord wait for one more task."""
        Chord(self, group_id).grow()

    def mark_as_done(
        self,
        task_id: str,
        result: Any,
        request: Any = None,
        store_result: bool = True,
        state: str = states.SUCCESS,
    ) -> None:
        """Store a task's result. In a chord, this is atomic with counting the task.

        Celery does not repeat a task whose success is stored, so the chord would wait forever if
        the process were killed between the two.
        """
        if not (request and request.chord and request.group and request.id):
            super().mark_as_done(task_id, result, request, store_result, state)
            return
        token = _deferred.set([])
        try:
            super().mark_as_done(task_id, result, request, store_result, state)
        finally:
            _deferred.reset(token)

    def on_chord_part_return(self, request: Any, state: str, result: Any, **kwargs: Any) -> None:
        """Count a finished task, and send the chord's callback if it is the last one."""
        if request.group and request.id:
            writes = _deferred.get() or []
            _deferred.set(None)
            outcome = self.encode([request.id, state, self.encode_result(result, state)])
            self._retried(lambda: Chord(self, request.group).add_part(request, outcome, writes))
