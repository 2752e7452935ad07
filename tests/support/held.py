"""Pauses a call at a file operation, so that a test can make other calls concurrently.

For a served database, a server thread does the read. With `anywhere`, whichever thread reads first
is paused; use it when no other thread reads.
"""

import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from support.backends import OWNERS
from support.waiting import DEADLINE, join, wait_until_set
from velocity._core import engine
from velocity.py.rpc.dispatch import handle_call


class Held:
    """Runs a call in a thread, and pauses it at the first read for which `when` is true.

    `end` resumes the call, and returns its result or its exception.
    """

    def __init__(
        self,
        call: Callable[[], Any],
        anywhere: bool | None = None,
        when: Callable[[], bool] = lambda: True,
    ) -> None:
        self._when = when
        self._anywhere = bool(OWNERS) if anywhere is None else anywhere
        self._begun, self._go = threading.Event(), threading.Event()
        self._call = call
        self._result: Any = None
        self._thread = threading.Thread(target=self._run, daemon=True)
        engine.file_watch(self._watch)
        self._thread.start()
        wait_until_set(self._begun)

    def _run(self) -> None:
        try:
            self._result = self._call()
        except Exception as error:
            self._result = error

    def _watch(self, point, path, to, done, error) -> None:
        if point != "read" or not path.endswith(".seg") or self._begun.is_set():
            return
        serves = any(
            frame.f_code is handle_call.__code__
            for frame, _ in traceback.walk_stack(sys._getframe())
        )
        called = self._anywhere or serves or threading.get_ident() == self._thread.ident
        if called and self._when():
            self._begun.set()
            wait_until_set(self._go)

    def end(self) -> Any:
        self._go.set()
        join(self._thread)
        return self._result


def during_commit(db, call):
    """Run `call` while another thread holds the commit lock. It times out if it needs the lock."""
    with ThreadPoolExecutor(1) as pool:
        return engine.with_commit_lock(
            db._backend.engine, lambda: pool.submit(call).result(DEADLINE)
        )


@contextmanager
def long_commit(db) -> Iterator[None]:
    """Hold the commit lock of a small database on disk: a write is paused while it grows the log."""
    begun, resume = threading.Event(), threading.Event()
    bulk = db.create_collection("bulk", if_not_exists=True)
    writer = threading.Thread(target=bulk.put, args=("a", {"bytes": bytes(8 << 20)}), daemon=True)

    def pause(point, *_):
        if point == "allocate" and threading.get_ident() == writer.ident:
            begun.set()
            resume.wait(2 * DEADLINE)  # a test that waits for the lock reaches its deadline first

    engine.file_watch(pause)
    writer.start()
    try:
        wait_until_set(begun)
        yield
        assert "a" not in bulk, "the commit has ended before the block"
    finally:
        resume.set()
        join(writer)
        engine.file_watch(None)
