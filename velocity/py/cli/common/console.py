"""The standard streams: input, messages on stderr and the progress bar."""

from __future__ import annotations

import os
import sys
from typing import IO, TextIO

from tqdm import tqdm

from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.redaction import redacted


def standard_input() -> TextIO:
    if sys.stdin is None:
        raise InputError("standard input is closed")
    return sys.stdin


def open_stream(path: str, mode: str, named: str | None = None) -> IO[bytes]:
    """Open a file, or standard input or output for "-". `named` replaces the path in errors."""
    if path == "-":
        stream = standard_input() if "r" in mode else sys.stdout
        return os.fdopen(os.dup(stream.fileno()), mode)
    try:
        return open(path, mode)
    except OSError as error:
        raise InputError(f"{named or path}: {error.strerror}") from None


def print_notice(text: str) -> None:
    """Print a line on stderr, above the progress bar, without the passwords of URLs."""
    tqdm.write(redacted(text), file=sys.stderr)


class Progress:
    """A progress bar on stderr, if that is a terminal. It is erased if the command fails."""

    def __init__(self, label: str, total: int | None = None) -> None:
        tqdm.monitor_interval = 0  # do not start a monitor thread
        self._bar = tqdm(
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
