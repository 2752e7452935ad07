"""Closes what is still open when the process ends, so that its threads end quietly."""

from __future__ import annotations

import atexit
import errno
import logging
import os
import sys
import threading
import weakref
from contextlib import ExitStack
from typing import Any

from velocity._core.errors import DatabaseClosedError, StorageError

logger = logging.getLogger("velocity")

_open_engines: weakref.WeakSet[Any] = weakref.WeakSet()
_open_servers: weakref.WeakSet[Any] = weakref.WeakSet()


def close_at_exit(engine: Any) -> None:
    """Close an engine at exit, unless it is closed or forgotten before. It has `owner_pid`."""
    _open_engines.add(engine)


def stop_at_exit(server: Any) -> None:
    """Close a server at exit, before the engines, so that its clients get their replies."""
    _open_servers.add(server)


@atexit.register
def _close_all() -> None:
    end_daemons_quietly()  # no other threads are left
    with ExitStack() as closing:  # one that fails does not keep others from it
        for engine in list(_open_engines):
            if engine.owner_pid == os.getpid():  # a fork is not an owner
                closing.callback(_close, engine)
        for server in list(_open_servers):
            closing.callback(server.close)


def _close(engine: Any) -> None:
    try:
        engine.close()
    except StorageError as error:
        if error.errno != errno.ENOENT:
            raise
        logger.warning("%s", error)  # whoever removed the directory wants nothing of it kept


def check_main_thread() -> None:
    """Raise DatabaseClosedError when the main thread has failed: the interpreter waits for all
    other threads before it ends, and one that waits for changes would do so for ever."""
    if getattr(sys, "last_value", None) is not None and _is_ending():
        end_daemons_quietly()
        raise _Ended("the main thread has failed and the process ends")


def _is_ending() -> bool:
    """Whether the interpreter waits for other threads. It joins those of executors first, while the
    main thread still counts as alive."""
    return getattr(threading, "_SHUTTING_DOWN", False) or not threading.main_thread().is_alive()


class _Ended(DatabaseClosedError):
    """Ends a thread without a word."""


def end_daemons_quietly() -> None:
    """Print no traceback from now on for daemon threads that meet a closed database."""
    told = threading.excepthook
    if getattr(told, "__module__", None) == __name__:
        return

    def excepthook(args: threading.ExceptHookArgs, /) -> None:
        thread = args.thread
        quiet = DatabaseClosedError if thread is not None and thread.daemon else _Ended
        if not issubclass(args.exc_type, quiet):
            told(args)
        elif thread is not None:
            logger.info("thread %s has ended: %s", thread.name, args.exc_value)

    threading.excepthook = excepthook
