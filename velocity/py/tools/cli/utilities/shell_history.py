"""The shell's history file. It has a command per line, and its further lines start with a tab."""

import os
import re
from collections.abc import Iterable
from pathlib import Path

from prompt_toolkit.history import History

from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.console.redaction import has_secret

HISTORY_MAX = 1000  # commands


class HistoryFile(History):
    """Only its owner can read it, and it omits commands that contain a password."""

    def __init__(self) -> None:
        super().__init__()
        state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
        self._path = Path(state, "velocity", "history")
        self._has_failed = False

    def load_history_strings(self) -> Iterable[str]:
        try:
            text = self._path.read_text("utf-8", "replace")
        except OSError:  # no history yet
            return []
        commands = [each.replace("\n\t", "\n") for each in re.split(r"\n(?!\t)", text) if each]
        if len(commands) > 2 * HISTORY_MAX:
            self._write("w", commands[-HISTORY_MAX:])
        return commands[::-1][:HISTORY_MAX]

    def store_string(self, string: str) -> None:
        if string.strip() and not any(map(has_secret, string.split())):
            self._write("a", [string.strip()])

    def _write(self, mode: str, commands: Iterable[str]) -> None:
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            with open(
                self._path, mode, encoding="utf-8", errors="replace", opener=_private
            ) as file:
                file.writelines(each.replace("\n", "\n\t") + "\n" for each in commands)
        except OSError as error:
            if not self._has_failed:
                print_notice(f"{self._path}: cannot save the history: {error.strerror}")
            self._has_failed = True


def _private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)
