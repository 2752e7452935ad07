"""Child: a supervisor's view of one of the processes that run handlers."""

import math
import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress

from velocity._core.engine import Scoreboard
from velocity._core.waiting import steady_clock
from velocity.py.api.queue.admission import CRASHED
from velocity.py.platform.temporary import anonymous_file
from velocity.py.supervisor.attempts import Claimant, Ending, Held, Progress, attempts_on
from velocity.py.supervisor.channel import Channel, Message
from velocity.py.supervisor.orders import Report, Role

SEND_TIMEOUT = 10.0  # seconds for a child to read a message that it has asked for
SILENCE = 0.2  # seconds without a due heartbeat after which a child counts as frozen
# The import path comes first, so that the child finds the same copy of this package.
_PROGRAM = "import sys; sys.path[:] = sys.argv[5:]; import {0}; {0}.main(*map(int, sys.argv[1:5]))"


class Child:
    """It leads a session, so that a kill also ends the processes that its handlers have started.

    `module` has the function `main`, which takes the arguments of `Supervised`.
    """

    def __init__(self, module: str, role: Role, concurrency: int, lifeline: int) -> None:
        self.role = role
        self.report: Report | None = None
        self.handed_over: list[Held] = []
        self.had_company = False  # whether another child has run during its start
        self.is_retired = False  # whether it was asked to stop while the worker continues
        self.is_stopping = False  # whether it has confirmed a stop signal
        self.finished_at = math.inf  # when it has announced its exit
        self.is_killed = False
        self._was_frozen = False  # at the kill
        self.is_connected = True
        ours, theirs = socket.socketpair()
        self.channel = Channel(ours.detach(), SEND_TIMEOUT)
        with theirs, open(anonymous_file(), "rb", buffering=0) as memory:
            self.scoreboard = Scoreboard(memory.fileno(), concurrency)
            descriptors = theirs.fileno(), lifeline, memory.fileno()
            for each in descriptors:
                os.set_inheritable(each, True)
            numbers = map(str, [*descriptors, concurrency])
            command = [*_interpreter(), "-c", _PROGRAM.format(module), *numbers, *sys.path]
            # It also gets the descriptors that the supervisor was started with.
            self._process = subprocess.Popen(command, close_fds=False, start_new_session=True)

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_finished(self) -> bool:
        return self.finished_at < math.inf

    @property
    def is_frozen(self) -> bool:
        """Whether its threads cannot run, as when a handler holds the GIL."""
        return self.scoreboard.silence() > SILENCE

    @property
    def claimant(self) -> Claimant | None:
        report = self.report
        return report and Claimant(report.worker, report.token_range, self.handed_over)

    def status(self) -> int | None:
        """Return its exit code, the negated number of its signal, or None while it runs."""
        return self._process.poll()

    def send(self, message: Message) -> None:
        try:
            self.channel.send(message)
        except TimeoutError:
            self.signal_group(signal.SIGKILL)
        except ConnectionError:  # it has ended
            pass

    def signal(self, number: int) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, number)

    def signal_group(self, number: int) -> None:
        with suppress(ProcessLookupError, PermissionError):  # macOS denies a group of zombies
            os.killpg(self.pid, number)

    def kill(self) -> None:
        self.is_killed, self._was_frozen = True, self.is_frozen
        self.signal_group(signal.SIGKILL)

    def has_handlers(self) -> bool:
        return any(each.progress != Progress.SUCCEEDED for each in attempts_on(self.scoreboard))

    def ending(self, status: int) -> Ending | None:
        """Return what it has left behind, after its exit."""
        if self.report is None or (self.is_finished and not self.has_handlers()):
            return None
        is_intended = self.is_finished or self.is_killed
        return Ending(
            attempts_on(self.scoreboard),
            steady_clock(),
            None if is_intended else f"{CRASHED} {how_it_ended(status)}",
            None if self.is_finished else self.claimant,
            self._was_frozen,
        )


def how_it_ended(status: int) -> str:
    if status >= 0:
        return f"exited with code {status}"
    names = {each.value: each.name for each in signal.Signals}
    name = f" ({names[-status]})" if -status in names else ""
    return f"was killed by signal {-status}{name}"


def _interpreter() -> list[str]:
    """Return the command of this Python with its options, as `multiprocessing` does."""
    options = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    is_unbuffered = getattr(sys.stdout, "write_through", False)
    return [sys.executable, *options, *(["-u"] if is_unbuffered else [])]
