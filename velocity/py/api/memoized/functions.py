"""The functions that db.memoize returns. Each caches its results in a collection.

On a miss, one caller computes the result. Concurrent callers with the same arguments wait for that
computation and then look the result up again. If it could not be stored, each computes its own. A
failure of the cache is a warning, and never fails a call.

In a named collection, the id of a result is the function's tag followed by the id of the arguments.
"""

from __future__ import annotations

import functools
import inspect
import os
import pickle
import threading
import weakref
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from velocity._core.engine import WouldBlock, without_commit_wait
from velocity._core.errors import (
    ConfigError,
    DuplicateKeyError,
    PermissionDeniedError,
    ReadOnlyError,
    VelocityError,
)
from velocity._core.foreign import TimeToLive
from velocity._core.usage import unchecked, warn_application
from velocity.py.api.memoized import CacheInfo
from velocity.py.api.memoized.fidelity import UnstorableError
from velocity.py.api.memoized.forms import Forms
from velocity.py.api.memoized.identity import functions_of
from velocity.py.api.memoized.ids import id_of
from velocity.py.api.writes.attempts import ATTEMPTS_MAX
from velocity.py.runtime.threads import native_lock

if TYPE_CHECKING:
    from velocity.py.api.database import VelocityDB


_FORMAT = 2  # in the ids. The results of format 1 may have lost their types
_DONE: Future[bool] = Future()
_DONE.set_result(False)


class Memoized[**P, R](Protocol):
    """A function whose results are cached, as returned by `VelocityDB.memoize`."""

    @property
    def __wrapped__(self) -> Callable[P, R]: ...
    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R: ...
    def __get__(self, instance: Any, owner: Any = None) -> Callable[..., R]: ...
    def cache_info(self) -> CacheInfo:
        """Return the cache statistics."""

    def cache_clear(self) -> None:
        """Delete all results in the function's collection, and reset the statistics."""


class _Computation(NamedTuple):
    owner: object  # the thread or task that computes the result
    done: Future[bool]  # whether it has returned a result that could not be stored
    pid: int


class _ResultCache:
    """The cached results of one function."""

    def __init__(
        self,
        db: VelocityDB,
        function: Callable[..., Any],
        ttl: TimeToLive | None,
        collection: str | None,
        key: Callable[..., Any] | None,
        hint: Any,
    ) -> None:
        self.name = getattr(function, "__qualname__", type(function).__name__)
        if getattr(function, "__module__", None) is not None:
            self.name = f"{function.__module__}.{self.name}"
        self.ttl = ttl
        self.key = key
        self.forms = Forms(function, hint)
        self.results = _collection_for(db, self.name, collection)
        if ttl is not None:  # an invalid one raises here, because a call only warns
            db._backend.validate(("put", self.results, "ttl", {}, ttl, None))
        self.prefix = ""
        if collection is not None:
            self.functions = functions_of(db, collection)
            self.identity = self.functions.add(function)
            self.prefix = f"{self.identity.tag}/{_FORMAT}:"
        self.hits = self.misses = 0
        self.ended = 0  # computations that have ended
        self.lock = native_lock()  # protects `pending` and the counters
        self.pending: dict[str, _Computation] = {}
        self.reported: set[object] = set()  # the causes of its warnings

    def id_of(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
        if self.key is not None:
            args, kwargs = (self.key(*args, **kwargs),), {}
        try:
            return id_of(args, kwargs)
        except (pickle.PickleError, TypeError, AttributeError, ValueError, RecursionError) as error:
            raise TypeError(
                f"cannot build a cache key from the arguments of {self.name}: {error}. "
                "Pass key= to memoize, with a function that returns a picklable key"
            ) from error

    def found(self, id: str) -> list[Any]:
        """Return a list with the cached result, or an empty list on a miss."""
        document = self.results.get(self.prefix + id)
        if document is None:
            return []
        try:
            result = self.forms.result_of(document)
        except Exception:  # it was stored for another type
            return []
        with self.lock:
            self.hits += 1
        return [result]

    def begin_computation(self, id: str, ended: int, owner: object) -> Future[bool] | None:
        """Start computing a result, or return a future to wait for before looking it up again.

        If this returns None, the caller must compute the result and call end_computation. `ended`
        is the value of self.ended before the lookup that missed.
        """
        with self.lock:
            computation = self.pending.get(id)
            if computation is not None and computation.pid != os.getpid():  # inherited across fork
                computation = None
            if computation is not None and computation.owner == owner:
                raise RecursionError(f"{self.name} calls itself with the same arguments")
            if computation is not None:
                return computation.done
            if self.ended != ended:
                return _DONE
            self.pending[id] = _Computation(owner, Future(), os.getpid())
            return None

    def count_miss(self) -> None:
        with self.lock:
            self.misses += 1

    def end_computation(self, id: str, failure: Exception | None) -> None:
        with self.lock:
            done = self.pending.pop(id).done
            self.ended += 1
        done.set_result(failure is not None)

    def store(self, id: str, result: Any) -> Exception | None:
        """Store a result, or return the error that has prevented it."""
        try:
            fields = self.forms.fields_of(result)
            unchecked(self.results.put, self.prefix + id, fields, ttl=self.ttl)
        except Exception as error:  # also of the result's own methods
            return error
        return None

    def warn(self, failure: Exception) -> None:
        """Warn once for each cause."""
        cause: object = type(failure)
        if isinstance(failure, UnstorableError):
            cause = failure.kind
        elif isinstance(failure, VelocityError):
            cause = failure.code
        with self.lock:
            is_new = cause not in self.reported
            self.reported.add(cause)
        if is_new:
            warn_application(f"cannot cache the result of {self.name}: {failure}")

    def info(self) -> CacheInfo:
        size = len(self.results)
        with self.lock:
            return CacheInfo(self.hits, self.misses, None, size)

    def clear(self) -> None:
        unchecked(self.results.clear)
        with self.lock:
            self.hits = self.misses = 0


def _collection_for(db: VelocityDB, name: str, collection: str | None) -> Any:
    if collection is not None:
        try:
            return db.create_collection(collection, if_not_exists=True)
        except ReadOnlyError, PermissionDeniedError:
            if collection not in db.list_collections():
                raise
            return db[collection]
    if db.capabilities.writes_may_wait:
        raise ConfigError(
            f"memoize requires a collection name for {name}, because this database keeps the "
            "results after the program exits. Pass collection='...'"
        )
    number = 1
    while True:  # functions with the same name must not share results
        try:
            return db.create_collection(name if number == 1 else f"{name} {number}")
        except DuplicateKeyError:
            number += 1


def _call(cache: _ResultCache, function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        id = cache.id_of(args, kwargs)
        failure: Exception | None = None
        is_announced = False
        try:
            for _ in range(ATTEMPTS_MAX):
                ended = cache.ended
                if found := cache.found(id):
                    return found[0]
                done = cache.begin_computation(id, ended, threading.get_ident())
                is_announced = done is None
                if done is None or done.result():
                    break
        except VelocityError as error:  # a write would wait for another timeout
            failure = error
        try:
            cache.count_miss()
            result = function(*args, **kwargs)
            failure = failure or cache.store(id, result)
        finally:
            if is_announced:
                cache.end_computation(id, failure)
        if failure is not None:
            cache.warn(failure)
        return result

    return call


def _coroutine(
    cache: _ResultCache, function: Callable[..., Any], may_wait: bool
) -> Callable[..., Coroutine[Any, Any, Any]]:
    import asyncio  # deferred: slow to import, and already loaded if there are coroutines

    async def run(call: Callable[..., Any], *args: Any) -> Any:
        if not may_wait:
            with suppress(WouldBlock):
                return without_commit_wait(call, *args)
        return await asyncio.to_thread(call, *args)

    @functools.wraps(function)
    async def call(*args: Any, **kwargs: Any) -> Any:
        id = cache.id_of(args, kwargs)
        failure: Exception | None = None
        is_announced = False
        try:
            for _ in range(ATTEMPTS_MAX):
                ended = cache.ended
                if found := await run(cache.found, id):
                    return found[0]
                done = cache.begin_computation(id, ended, asyncio.current_task())
                is_announced = done is None
                # Shielded, so that cancelling one waiter does not cancel the shared future.
                if done is None or await asyncio.shield(asyncio.wrap_future(done)):
                    break
        except VelocityError as error:
            failure = error
        try:
            cache.count_miss()
            result = await function(*args, **kwargs)
            failure = failure or await run(cache.store, id, result)
        finally:
            if is_announced:
                cache.end_computation(id, failure)
        if failure is not None:
            cache.warn(failure)
        return result

    return call


def memoized(
    db: VelocityDB,
    function: Any,
    ttl: TimeToLive | None,
    collection: str | None,
    key: Callable[..., Any] | None,
    hint: Any,
) -> Any:
    if not callable(function) or isinstance(function, type):
        raise TypeError(f"memoize requires a function, got {function!r:.80}")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"cannot memoize the generator {function!r}. Return a list instead")
    cache = _ResultCache(db, function, ttl, collection, key, hint)
    call: Any
    if inspect.iscoroutinefunction(function):
        is_traced = db._tracer is not None  # an attempt that is declined would leave a second span
        call = _coroutine(cache, function, db.capabilities.writes_may_wait or is_traced)
    else:
        call = _call(cache, function)
    call.cache_info, call.cache_clear = cache.info, cache.clear
    if collection is None:
        weakref.finalize(call, _drop_results, db, cache.results.name).atexit = False
    return call


def _drop_results(db: VelocityDB, name: str) -> None:
    """Drop the private collection of a function that has been garbage collected."""
    with suppress(VelocityError):
        db.drop_collection(name)
