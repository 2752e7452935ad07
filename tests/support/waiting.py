"""Waits with a deadline. Each fails with a message that names what it was waiting for.

tests/unit/test_tidy_waits.py keeps other waits out of the tests.
"""

import asyncio
import inspect
import os
import select
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Coroutine, Iterator
from datetime import UTC, datetime

# Seconds. It catches hangs, and is far above what a loaded machine or a sanitizer needs.
DEADLINE = 900 if os.environ.get("VELOCITY_SANITIZE") == "thread" else 180


def attempts(failure: Callable[[], str] = lambda: "no attempt succeeded") -> Iterator[None]:
    """Drive a retry loop that ends with `break` or `return`."""
    end = time.monotonic() + DEADLINE
    while time.monotonic() < end:
        yield
    raise AssertionError(f"after {DEADLINE} s: {failure()}")


def repeat_until(condition: Callable[[], object]) -> Iterator[None]:
    """Drive a loop whose body makes condition() true sooner or later."""
    for _ in attempts(lambda: f"still false: {_source(condition)}"):
        if condition():
            return
        yield


def eventually(condition: Callable[[], object], every: float = 0.005):
    """Poll until condition() is true, and return its result."""
    result = None
    for _ in attempts(lambda: f"still {result!r}: {_source(condition)}"):
        if result := condition():
            return result
        time.sleep(every)


def _source(condition: Callable[[], object]) -> str:
    try:
        return inspect.getsource(condition).strip()
    except OSError, TypeError:
        return repr(condition)


def after_expiry(expires: datetime, call: Callable[[], object]):
    """Repeat a call until one begins after the instant `expires`, and return the result of that one."""
    for _ in attempts(lambda: f"{expires} is still in the future"):
        began = datetime.now(UTC)
        result = call()
        if began > expires:
            return result
        time.sleep(0.001)


def wait_until_set(event: threading.Event) -> None:
    assert event.wait(DEADLINE), f"the event is not set after {DEADLINE} s"


def join(thread: threading.Thread) -> None:
    """Wait for a thread to exit. The failure shows its stack."""
    thread.join(DEADLINE)
    if thread.is_alive():
        stack = "".join(traceback.format_stack(sys._current_frames().get(thread.ident)))
        raise AssertionError(f"{thread.name} is still running after {DEADLINE} s:\n{stack}")


def waitpid(pid: int, options: int = 0) -> tuple[int, int]:
    """os.waitpid. A child that misses the deadline is killed."""
    for _ in attempts(lambda: _kill(pid)):
        if (result := os.waitpid(pid, options | os.WNOHANG))[0]:
            return result
        time.sleep(0.001)


def _kill(pid: int) -> str:
    os.kill(pid, signal.SIGKILL)
    return f"process {pid} was still running, and has been killed"


def read_some(descriptor: int) -> bytes:
    """The next bytes from a pipe or terminal, or b"" at its end."""
    assert select.select([descriptor], [], [], DEADLINE)[0], f"no output for {DEADLINE} s"
    return os.read(descriptor, 65536)


def accept(listener: socket.socket) -> socket.socket:
    """The next connection. Calls on it have the deadline as their timeout."""
    assert select.select([listener], [], [], DEADLINE)[0], f"no connection for {DEADLINE} s"
    connection, _ = listener.accept()
    connection.settimeout(DEADLINE)
    return connection


def receive(connection: socket.socket, size: int = 65536) -> bytes:
    """The next bytes from a socket, or b"" once the peer has closed it."""
    connection.settimeout(DEADLINE)
    try:
        return connection.recv(size)
    except TimeoutError:  # an OSError, which callers take for a closed connection
        raise AssertionError(f"the peer neither sent nor closed for {DEADLINE} s") from None


def wait_until_closed(connection: socket.socket) -> None:
    """Discard what the peer sends until it closes the connection."""
    eventually(lambda: not receive(connection), every=0)


def run_async(main: Coroutine):
    """asyncio.run. After the deadline `main` is cancelled, and the traceback shows what it awaited."""
    return asyncio.run(asyncio.wait_for(main, DEADLINE))
