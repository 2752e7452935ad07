"""The synchronous API on top of velocity.aio, so that synchronous tests exercise asyncio handles."""

import asyncio
import inspect
import threading
from collections.abc import AsyncIterator

import velocity
from support.proxies import Layer
from support.waiting import DEADLINE, eventually, join, run_async
from velocity.py.aio.wrappers import AsyncWrapper
from velocity.py.api.methods import METHODS

# These have another form in velocity.aio: they take coroutine functions, or return lists.
DIFFERENT = {"memoize", "run_transaction", "work", "keys", "values", "items"}
RENAMED = {"__enter__": "__aenter__", "__exit__": "__aexit__", "__iter__": "__aiter__"}
ARGUMENTS = (velocity.Job, velocity.Queue, velocity.Transaction)
END = object()


class Awaiting(Layer):
    """Awaits each call on an event loop in another thread. A proxy's `_twin` is its asyncio handle."""

    def __init__(self):
        super().__init__()
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._calls, self._closed = set(), False

    def close(self):
        self.run(self._loop.shutdown_asyncgens)
        self._closed = True
        eventually(lambda: not self._calls)  # of other threads, which end with the database
        self._loop.call_soon_threadsafe(self._loop.stop)
        join(self._thread)
        self._loop.close()

    def run(self, function, /, *args, **kwargs):
        async def outcome():
            try:
                result = function(*args, **kwargs)
                return (await result if inspect.isawaitable(result) else result), None
            except BaseException as error:  # KeyboardInterrupt would stop the loop
                return None, error

        self._calls.add(call := outcome())
        try:
            if self._closed:
                result, error = run_async(call)
            else:
                result, error = asyncio.run_coroutine_threadsafe(call, self._loop).result(DEADLINE)
        finally:
            self._calls.remove(call)
        if error is not None:
            raise error
        return self.wrap(result)

    def call(self, proxy, name, args, kwargs):
        twin, method = vars(proxy).get("_twin"), RENAMED.get(name, name)
        is_protocol = name.startswith("__") and not hasattr(twin, method)
        is_nested = threading.current_thread() is self._thread
        if twin is None or is_protocol or is_nested or name in DIFFERENT:
            return super().call(proxy, name, args, kwargs)
        return self.run(getattr(twin, method), *map(self._twin_of, args), **kwargs)

    def _twin_of(self, value):
        if type(value) is list and value and isinstance(value[0], velocity.Job):
            return [*map(self._twin_of, value)]
        return self.wrap(value)._twin if isinstance(value, ARGUMENTS) else value

    def read(self, proxy, name):
        twin = vars(proxy).get("_twin")
        if twin is not None and name == "cancelled":
            return self.run(twin.fetch_cancelled)
        if twin is None or name not in METHODS or name == "cluster":
            return super().read(proxy, name)
        value = getattr(twin, name)
        return self.run(value) if inspect.iscoroutinefunction(value) else value

    def wrap(self, result):
        if type(result) is list and result and isinstance(result[0], AsyncWrapper):
            return [*map(self.wrap, result)]
        if isinstance(result, AsyncIterator):
            return Stream(self, result)
        if not isinstance(result, (AsyncWrapper, velocity.aio.AsyncSnapshot)):
            return super().wrap(result)
        proxy = super().wrap(result._sync)
        vars(proxy)["_twin"] = result
        return proxy


class Stream:
    """A scan, a cursor or a watch."""

    def __init__(self, layer, twin):
        self._run, self._twin = layer.run, twin

    def __iter__(self):
        return self

    def __next__(self):
        if (item := self._run(anext, self._twin, END)) is END:
            raise StopIteration
        return item

    def __enter__(self):
        self._run(self._twin.__aenter__)
        return self

    def __exit__(self, *error):
        self._run(self._twin.__aexit__, *error)

    @property
    def closed(self):
        return self._twin.closed

    @property
    def resume_token(self):
        return self._twin.resume_token

    def close(self):
        self._run(self._twin.close)

    def next(self, *args, **kwargs):
        return self._run(self._twin.next, *args, **kwargs)

    def fetchmany(self, size):
        return self._run(self._twin.fetchmany, size)
