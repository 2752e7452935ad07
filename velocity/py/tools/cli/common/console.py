"""Messages on stderr, confirmations and the progress bar."""

import sys
import threading
import time

from tqdm import tqdm

from velocity.py.tools.cli.common.table import one_line
from velocity.py.tools.console.redaction import redacted
from velocity.py.tools.formats.errors import InputError

LINE_INTERVAL = 10.0  # seconds between progress lines, if there is no terminal


class _Bar(tqdm):  # type: ignore[misc]
    monitor_interval = 0  # do not start a monitor thread


# The default lock is a named semaphore, for which `multiprocessing` starts a tracker process.
_Bar.set_lock(threading.RLock())


def print_notice(text: str) -> None:
    """Print on stderr, above the progress bar, without control characters or passwords of URLs."""
    _Bar.write("\n".join(map(one_line, redacted(text).split("\n"))), file=sys.stderr)


def confirm(question: str, outcome: str) -> None:
    """Raise InputError unless the answer is yes. `outcome` is a participle, such as "dropped"."""
    if sys.stdin is None or not sys.stdin.isatty():
        raise InputError(f"{question} Pass --yes to confirm")
    print(f"{question} [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise InputError(f"cancelled: nothing was {outcome}")


class Progress:
    """A progress bar on stderr, if that is a terminal. It is erased if the command fails."""

    def __init__(self, label: str, total: int | None = None) -> None:
        self._bar = _Bar(
            desc=label,
            total=total,
            unit="",
            leave=False,
            disable=None,
            file=sys.stderr,
            dynamic_ncols=True,
        )

    def show(self, count: int) -> None:
        self._bar.update(count - self._bar.n)

    def resize(self, total: int | None) -> None:
        self._bar.total = total

    def end(self, count: int) -> None:
        self.show(count)
        self._bar.leave = True
        self._bar.close()


class Phases:
    """Shows a progress bar for each phase on a terminal, and otherwise a line now and then."""

    def __init__(self) -> None:
        self._label, self._count = "", 0
        self._bar: Progress | None = None
        self._line_due = 0.0
        self._line = self._printed = ""

    @property
    def has_started(self) -> bool:
        return self._bar is not None

    def close(self) -> None:
        if self._bar is not None:
            self._print_line()
            self._bar.end(self._count)

    def _print_line(self) -> None:
        if self._line != self._printed and not sys.stderr.isatty():
            self._printed, self._line_due = self._line, time.monotonic() + LINE_INTERVAL
            print_notice(self._line)

    def show(self, label: str, count: int, total: int | None, has_line: bool = True) -> None:
        """Show the progress of a phase. A new label ends the previous phase."""
        if self._bar is None or label != self._label:
            self.close()
            self._line_due = 0.0
            self._label, self._bar = label, Progress(label, total)
        if has_line:
            self._line = f"{label}: {count:,}" + ("" if total is None else f" of {total:,}")
        if time.monotonic() >= self._line_due:
            self._print_line()
        self._count = count
        self._bar.resize(total)
        self._bar.show(count)
