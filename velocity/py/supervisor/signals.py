"""Passes a supervisor's signals on to its children, which are not in its process group."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import FrameType

from velocity.py.runtime.stop_signals import StopRequests
from velocity.py.supervisor.child import Child
from velocity.py.supervisor.orders import Role

_FORWARDED = signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2  # for the handlers of the user's module


@contextmanager
def forwarding_signals(children: list[Child], on_stop: Callable[[bool], None]) -> Iterator[None]:
    """Also call `on_stop(is_repeated)` for each request to stop. `children` may change."""
    requests = StopRequests()

    def forward(number: int, frame: FrameType | None = None) -> None:
        for child in children:
            if not (child.is_finished or child.role is Role.RECOVER):
                child.signal(number)

    def stop(number: int, frame: FrameType | None) -> None:
        if requests.add(number):
            on_stop(requests.count > 1)
            for child in children:
                if not (child.is_finished or child.role is Role.RECOVER):
                    if requests.count > 1 or not child.is_retired:  # which has had its first
                        child.signal(number)

    def suspend(number: int, frame: FrameType | None) -> None:
        for child in children:
            child.signal_group(signal.SIGSTOP)
        os.kill(os.getpid(), signal.SIGSTOP)
        for child in children:
            child.signal_group(signal.SIGCONT)

    handlers = {signal.SIGTERM: stop, signal.SIGINT: stop, signal.SIGTSTP: suspend}
    for number in _FORWARDED:
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            handlers[number] = forward
    with ExitStack() as stack:
        for number, handler in handlers.items():
            stack.callback(signal.signal, number, signal.signal(number, handler))
        yield
