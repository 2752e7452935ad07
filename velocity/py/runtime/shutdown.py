"""Closes what is still open at exit, and lets the remaining threads exit without tracebacks.

Threads that wait in `watch` stop only if an exception ends the main thread. A library cannot
distinguish `sys.exit()` from a normal end, after which other threads must keep running.
"""

import errno
import functools
import os
import sys
import threading
import weakref
from contextlib import ExitStack
from typing import Any

from velocity._core.errors import DatabaseClosedError, StorageError
from velocity._core.loggers import logger
from velocity.py.runtime.threads import BackgroundThread

JOIN_TIMEOUT = 1.0  # seconds for the thread of a closed engine

_open_engines: weakref.WeakKeyDictionary[Any, BackgroundThread | None] = weakref.WeakKeyDictionary()
_open_servers: weakref.WeakSet[Any] = weakref.WeakSet()
_lease_holders: weakref.WeakSet[Any] = weakref.WeakSet()
_released_by: set[int] = set()  # the pid of a process that has released its leases at exit


def close_at_exit(engine: Any, thread: BackgroundThread | None = None) -> None:
    """Close an engine at exit, unless it is closed or collected first. It must have `owner_pid`.

    `thread` ends soon after the engine closes. It is joined, because the interpreter would
    terminate it in the middle of a call of the core.
    """
    _open_engines[engine] = thread


def stop_at_exit(server: Any) -> None:
    """Close a server at exit, before the engines, so that its clients get their replies."""
    _open_servers.add(server)


def release_at_exit(holder: Any) -> None:
    """Call `holder.release_leases` at exit, while servers and engines are still open."""
    _lease_holders.add(holder)
    _release_after_target(os.getpid())


@functools.cache
def _release_after_target(pid: int) -> None:
    """A forked process of `multiprocessing` runs its own finalizers instead of `atexit`."""
    util = sys.modules.get("multiprocessing.util")  # another thread may still be importing it
    if util and hasattr(util, "Finalize") and util.process.parent_process() is not None:
        util.Finalize(None, _release_if_alone, exitpriority=0)


def _release_if_alone() -> None:
    """Those finalizers run before the other threads are joined, which may still hold leases."""
    if all(each.daemon or each is threading.current_thread() for each in threading.enumerate()):
        _release_leases()


def _release_leases() -> None:
    _released_by.add(os.getpid())
    for holder in list(_lease_holders):
        holder.release_leases()


def is_exiting_daemon() -> bool:
    """Whether the caller is a daemon thread, and its process has released its leases at exit."""
    return bool(_released_by) and os.getpid() in _released_by and threading.current_thread().daemon


def close_all() -> None:
    """The exit handler, which `import velocity` registers."""
    end_daemons_quietly()  # only daemon threads are left
    with ExitStack() as closing:  # a failure does not prevent the others from closing
        for engine, thread in list(_open_engines.items()):
            if engine.owner_pid == os.getpid():  # a forked child does not own the engine
                if thread is not None:
                    closing.callback(thread.join, JOIN_TIMEOUT)
                closing.callback(_close, engine)
        for server in list(_open_servers):
            closing.callback(server.close)
        _release_leases()


def _close(engine: Any) -> None:
    try:
        engine.close()
    except StorageError as error:
        if error.errno != errno.ENOENT:
            raise
        logger.warning("%s", error)  # the directory was removed, so its data is not needed


def check_main_thread() -> None:
    """Raise DatabaseClosedError if the main thread has exited with an exception.

    The interpreter joins all other threads before it exits, and one that waits for changes would
    block it forever.
    """
    if getattr(sys, "last_value", None) is not None and is_shutting_down():
        end_daemons_quietly()
        raise _MainThreadFailed("the process is exiting after an exception in the main thread")


def is_shutting_down() -> bool:
    """Whether the interpreter is joining threads.

    It joins executor threads first, while the main thread still counts as alive.
    """
    return getattr(threading, "_SHUTTING_DOWN", False) or not threading.main_thread().is_alive()


class _MainThreadFailed(DatabaseClosedError):
    """Terminates a thread without a traceback."""


def end_daemons_quietly() -> None:
    """Suppress the tracebacks of daemon threads that fail with DatabaseClosedError."""
    previous = threading.excepthook
    if getattr(previous, "__module__", None) == __name__:
        return

    def excepthook(args: threading.ExceptHookArgs, /) -> None:
        thread = args.thread
        quiet = DatabaseClosedError if thread is not None and thread.daemon else _MainThreadFailed
        if not issubclass(args.exc_type, quiet):
            previous(args)
        elif thread is not None:
            logger.info("thread %s exited: %s", thread.name, args.exc_value)

    threading.excepthook = excepthook
