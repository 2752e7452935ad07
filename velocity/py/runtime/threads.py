"""Threads and locks that stay safe under gevent or eventlet, and in a forked child.

Monkey patching turns threads into greenlets, and a greenlet that blocks in the core stops all the
others. So background work runs in native threads, and shares only native locks with the program.
"""

import threading
import time
from collections.abc import Callable, Iterable
from importlib.machinery import BuiltinImporter
from importlib.util import module_from_spec
from typing import Any

from velocity._core.engine import after_fork, while_waiting
from velocity.py.runtime.forks import reset_on_fork

POLL = 0.005  # seconds between two polls of a greenlet


def _unpatched_thread_module() -> Any:
    """A private instance of `_thread`. Monkey patching changes only the one in sys.modules."""
    spec = BuiltinImporter.find_spec("_thread")
    assert spec is not None
    module = module_from_spec(spec)
    BuiltinImporter.exec_module(module)
    return module


_native = _unpatched_thread_module()
_background: set[int] = set()  # ids of the native threads that were started under monkey patching
after_fork(_background.clear)


def _is_patched() -> bool:
    patched: bool = threading.get_ident() != _native.get_ident()
    return patched


def in_greenlet() -> bool:
    """Whether the caller shares its thread with other greenlets, so that it must not block."""
    return _is_patched() and _native.get_ident() not in _background


def runs_signal_handlers() -> bool:
    """Whether signal handlers run within the caller's waits. With greenlets, the hub runs them."""
    return _native.get_ident() == threading.main_thread().ident and not _is_patched()


@while_waiting
def _let_greenlets_run() -> None:
    if in_greenlet():
        time.sleep(POLL)


def wait_cooperatively[T](wait: Callable[[float], T], seconds: float) -> T:
    """Return wait(seconds), which blocks its thread. A greenlet polls until the result is true."""
    if not in_greenlet():
        return wait(seconds)
    end = time.monotonic() + seconds
    while not (result := wait(0.0)) and time.monotonic() < end:
        time.sleep(POLL)
    return result


class BackgroundThread:
    """A native daemon thread that starts at once. Raises RuntimeError if it cannot."""

    def __init__(self, name: str, work: Callable[..., object], *args: object) -> None:
        self._thread: threading.Thread | None = None
        if _is_patched():
            self._running = _native.allocate_lock()
            self._running.acquire()
            _native.start_new_thread(self._run_native, (work, args))
        else:
            self._thread = threading.Thread(target=work, args=args, name=name, daemon=True)
            self._thread.start()

    def _run_native(self, work: Callable[..., object], args: tuple[object, ...]) -> None:
        _background.add(_native.get_ident())
        try:
            work(*args)
        finally:
            _background.discard(_native.get_ident())
            self._running.release()

    def join(self, timeout: float | None = None) -> None:
        """Wait until the thread has exited, at most `timeout` seconds."""
        if self._thread is not None:
            self._thread.join(timeout)
        elif self._running.acquire(timeout=-1 if timeout is None else timeout):
            self._running.release()


def join_all(threads: Iterable[BackgroundThread], seconds: float) -> None:
    """Wait until the threads have exited, at most `seconds` in total."""
    end = time.monotonic() + seconds
    for thread in threads:
        thread.join(max(0, end - time.monotonic()))


def native_lock() -> Any:
    """Return a lock for code that does not yield to other greenlets while it holds it.

    It is reentrant, because a signal handler may run in the holder's thread, and is released in a
    forked child.
    """
    return reset_on_fork(_native.RLock(), _reinitialize)


def released_on_fork[L](lock: L) -> L:
    """Make a forked child release a `threading` lock, since its holder does not exist there.

    Use this for locks that are held during I/O or callbacks, where a greenlet may yield.
    """
    if not _is_patched():  # greenlets survive a fork
        reset_on_fork(lock, _reinitialize)
    return lock


def _reinitialize(lock: Any) -> None:
    lock._at_fork_reinit()


def no_op() -> None:
    """The default of a callback."""
