"""Passes a supervisor's signals on to its children, which are not in its process group."""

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

    def recipients() -> list[Child]:
        return [each for each in children if not (each.is_finished or each.role is Role.RECOVER)]

    def forward(number: int, frame: FrameType | None) -> None:
        for child in recipients():
            child.signal(number)

    def stop(number: int, frame: FrameType | None) -> None:
        if not requests.add(number):
            return
        is_repeated = requests.count > 1
        on_stop(is_repeated)
        for child in recipients():
            if is_repeated or not child.is_retired:  # which has had its first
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
