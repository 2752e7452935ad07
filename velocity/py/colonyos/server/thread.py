"""Runs a server on an event loop in its own thread."""

import asyncio
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, contextmanager

import uvloop


@contextmanager
def in_thread[T](server: AbstractAsyncContextManager[T]) -> Iterator[T]:
    """Enter and leave an asynchronous context manager. Its errors are raised in this thread."""
    started: Future[T] = Future()
    stop: Future[None] = Future()
    errors: list[BaseException] = []

    async def serve() -> None:
        async with server as value:
            started.set_result(value)
            await asyncio.wrap_future(stop)

    def run() -> None:
        try:
            uvloop.run(serve())
        except BaseException as error:
            errors.append(error) if started.done() else started.set_exception(error)

    thread = threading.Thread(target=run, name="velocity-colonyos-loop")
    thread.start()
    try:
        yield started.result()
    finally:
        stop.set_result(None)
        thread.join()
    if errors:
        raise errors[0]
