"""A child of the worker command: loads the handler and its queue, and runs jobs."""

import argparse
import logging
import os
import pkgutil
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from types import ModuleType
from typing import Any, NoReturn

from velocity._core.errors import UnavailableError, VelocityError
from velocity.py.api.database import VelocityDB
from velocity.py.api.queue.job import Job
from velocity.py.api.queue.outages import Outage
from velocity.py.api.queue.queue import Queue
from velocity.py.api.queue.worker import (
    AsyncHandlerError,
    ThreadWorker,
    Worker,
    is_async,
    wraps_async,
)
from velocity.py.runtime.stop_signals import on_stop_signals
from velocity.py.supervisor.supervised import Supervised
from velocity.py.tools.cli.common.database import connect_to
from velocity.py.tools.cli.common.options import address_of_server
from velocity.py.tools.cli.common.running import run_command
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.formats.errors import InputError

DEFAULT_MODE = "memory-first"  # as for velocity.open: all processes of a directory must agree


def main(*arguments: int) -> NoReturn:
    """The program that the supervisor starts. The arguments are those of `Supervised`."""
    supervised = Supervised(*arguments)
    sys.argv = supervised.settings["argv"]
    options = argparse.Namespace(**supervised.settings["options"])
    options.run = lambda options: _Handlers(options, supervised).run()
    try:
        sys.exit(run_command(options))
    finally:
        for number in (signal.SIGTERM, signal.SIGINT):  # a late copy must not cut the exit short
            signal.signal(number, signal.SIG_IGN)


def configure_logging(options: argparse.Namespace) -> None:
    logging.basicConfig(
        level=options.log_level.upper(), format="%(asctime)s %(levelname)s %(message)s"
    )


class _Handlers:
    """Runs the assignments of the supervisor in threads, or in tasks."""

    def __init__(self, options: argparse.Namespace, supervised: Supervised) -> None:
        self._options = options
        self._supervised = supervised
        self._exits = signal.getsignal(signal.SIGTERM)
        self._handler: Any = None

    def run(self) -> int:
        options = self._options
        with ExitStack() as opened, self._supervised:
            sys.path.insert(0, os.getcwd())
            self._handler = handler = _when_available(partial(_imported, options.handler))
            if not callable(handler):
                raise InputError(
                    f"{options.handler} must be a function, got {type(handler).__name__}"
                )
            configure_logging(options)
            if options.queue is None:
                source = _when_available(partial(_imported_queue, options))
            else:
                db = opened.enter_context(_when_available(partial(_open, options)))
                source = _when_available(partial(db.queue, options.queue))
            if is_async(source) and not wraps_async(handler):
                raise InputError(
                    f"{options.handler} must be async, because {options.queue_from} is"
                )
            if is_async(handler) or is_async(source) or not self._run_in_threads(source):
                import asyncio  # slow to import

                asyncio.run(_with_async_queue(options, source, self._run_in_tasks))
        return 0

    def _run_in_threads(self, source: Any) -> bool:
        """Return False if a decorator has hidden that the handler is async."""
        queue = _checked_queue(self._options, source)
        with self._workers(ThreadWorker, queue, queue) as workers:
            try:
                for worker in workers:
                    worker.run(signals=True)
            except AsyncHandlerError:
                return False
        return True

    async def _run_in_tasks(self, queue: Any) -> None:
        from velocity.py.aio.worker import TaskWorker

        with self._supervised, self._workers(TaskWorker, queue, queue._sync) as workers:
            for worker in workers:
                await worker.run(signals=True)

    @contextmanager
    def _workers[W: Worker](
        self, kind: Callable[..., W], worked: Any, queue: Queue
    ) -> Iterator[Iterator[W]]:
        """Provide a worker for each assignment. Signals between two of them also stop the next."""
        options, supervised = self._options, self._supervised

        def worker_for(job: Job | None) -> W:
            concurrency = options.concurrency if job is None else 1
            terms = options.topic, concurrency, None, options.grace
            worker = kind(worked, self._handler, *terms, supervised)
            if job is not None:
                worker.limit_to(job)
            return worker

        if signal.getsignal(signal.SIGTERM) is self._exits:  # it would end the running jobs
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
        with on_stop_signals(supervised.on_stop_signal):
            yield map(worker_for, supervised.assignments(queue, options.topic))


def _when_available[T](call: Callable[[], T]) -> T:
    """A worker may start before its server. A signal ends the wait."""
    outage = Outage("open the queue")
    while True:
        try:
            return call()
        except UnavailableError as error:
            time.sleep(outage.delay_after(error))


def _open(options: argparse.Namespace) -> VelocityDB:
    if address_of_server(options) is not None:
        return connect_to(options, create=True)
    return VelocityDB(Settings(options).config(storage_mode=DEFAULT_MODE, share=True))


def _imported(reference: str) -> Any:
    module, _, name = reference.partition(":")
    if not all(part.isidentifier() for part in f"{module}.{name}".split(".")):
        raise InputError(f"expected MODULE:NAME, such as tasks:send, got {reference!r:.80}")
    with _loading(reference):
        return pkgutil.resolve_name(reference)


@contextmanager
def _loading(reference: str) -> Iterator[None]:
    """Report an error, with its traceback if it comes from the user's code."""
    try:
        yield
    except VelocityError:
        raise
    except Exception as error:
        *_, (frame, _) = traceback.walk_tb(error.__traceback__)
        if not frame.f_globals.get("__name__", "").startswith(("importlib", "pkgutil")):
            traceback.print_exc()
        raise InputError(f"cannot load {reference}: {error}") from None


def _imported_queue(options: argparse.Namespace) -> Any:
    """Return the user's queue, or the async function that opens it."""
    if options.queue_from is not None:
        source = _imported(options.queue_from)
        with _loading(options.queue_from):
            return source() if callable(source) and not is_async(source) else source
    module = options.handler.partition(":")[0]
    queues = _queues_among(vars(sys.modules[module]).values())
    if not queues:
        with _loading(options.handler):
            queues = _queues_among(_with_lazy_imports(sys.modules[module]))
    if len(queues) != 1:
        raise InputError(
            f"module {module} must have one queue among its variables, got {len(queues)}. Pass "
            "--queue NAME or --queue-from MODULE:NAME"
        )
    return queues.pop()


def _queues_among(values: Iterable[Any]) -> set[Queue]:
    """Not by isinstance, which would evaluate lazy proxies."""
    return {each for each in values if issubclass(type(each), Queue)}


def _with_lazy_imports(module: ModuleType) -> Iterator[Any]:
    """Yield the values of a module's variables. Unlike `vars`, getattr runs a lazy import."""
    for name in list(vars(module)):
        with suppress(ImportError):  # it may be optional
            yield getattr(module, name)


def _checked_queue(options: argparse.Namespace, queue: Any) -> Queue:
    if not isinstance(queue, Queue):
        raise InputError(
            f"{options.queue_from} must be a queue or return one, got {type(queue).__name__}"
        )
    return queue


async def _with_async_queue(
    options: argparse.Namespace, source: Any, work: Callable[[Any], Any]
) -> None:
    import asyncio

    from velocity.py.aio.database import AsyncVelocityDB
    from velocity.py.aio.job_threads import JobExecutor
    from velocity.py.aio.queue import AsyncQueue
    from velocity.py.runtime.runner import Runner

    asyncio.get_running_loop().set_default_executor(JobExecutor(thread_name_prefix="asyncio"))
    outage = Outage("open the queue")
    while is_async(source):
        try:
            with _loading(options.queue_from):
                source = await source()
        except UnavailableError as error:
            await asyncio.sleep(outage.delay_after(error))
    if isinstance(source, AsyncQueue):
        await work(source)
        return
    async with AsyncVelocityDB(_checked_queue(options, source)._db, Runner()) as db:
        await work(db._async_queue(source))
