"""shell: the commands at a prompt, with history and completion of names."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from velocity.py.cli.common.database import open_database
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import DECODER
from velocity.py.cli.common.options import add_command, add_database

Main = Callable[[list[str]], int]

HISTORY_MAX = 1000  # lines that are kept
ENDS = ("exit", "quit")


def add_commands(commands: Any, main: Main) -> None:
    """main: runs one command."""
    parser = add_command(commands, "shell", None, "type commands at a prompt")
    add_database(parser)
    parser.set_defaults(run=lambda options: run_shell(options, main, commands.choices))


def run_shell(
    options: argparse.Namespace, main: Main, known: dict[str, argparse.ArgumentParser]
) -> int:
    place = _place(options)
    there = len(_names(options))
    known = {name: parser for name, parser in known.items() if parser.get_default("on_database")}
    del known["shell"]
    prompted = sys.stdin is not None and sys.stdin.isatty()
    if prompted:
        print(f"{there} collections. help lists the commands, exit ends.")
    code = 0
    with _Prompt(known, lambda: _names(options), prompted):
        for line in _lines(prompted):
            try:
                words = split(line)
                if words[:1] and words[0] in ENDS:
                    return code
                if words:
                    code = _run(words, place, main, known)
            except InputError as error:
                print(error, file=sys.stderr)
                code = 2
    return code


def _run(
    words: list[str], place: list[str], main: Main, known: dict[str, argparse.ArgumentParser]
) -> int:
    command = words[0]
    if command == "help":
        for name, parser in known.items():
            print(f"{name:12} {parser.description}")
        return 0
    if command not in known:
        raise InputError(f"there is no {command!r} here: help lists the commands")
    try:
        return main([command, *place, *words[1:]])
    except SystemExit as end:  # of the arguments, which were named already
        return end.code if isinstance(end.code, int) else 1


def _place(options: argparse.Namespace) -> list[str]:
    """The arguments that name the database, for every command."""
    place = []
    for name in ("data_dir", "storage_mode", "connect", "tls_ca", "tls_cert", "tls_key"):
        if value := getattr(options, name):
            place += [f"--{name.replace('_', '-')}", value]
    return place


def _names(options: argparse.Namespace) -> list[str]:
    with open_database(options, reads=True) as db:
        return db.list_collections()


def split(line: str) -> list[str]:
    """The words of a line. A word is as it stands, in quotes, or JSON, which may hold spaces.
    Raises InputError."""
    words, at = [], 0
    while at < len(line):
        if line[at].isspace():
            at += 1
            continue
        if line[at] in "{[":
            try:
                _, end = DECODER.raw_decode(line, at)
            except ValueError as error:
                raise InputError(f"not JSON: {error}") from None
            except RecursionError:
                raise InputError("not JSON: nested too deeply") from None
        elif line[at] in "'\"":
            end = line.find(line[at], at + 1) + 1
            if not end:
                raise InputError(f"the {line[at]} at {at + 1} has no end")
            words.append(line[at + 1 : end - 1])
            at = end
            continue
        else:
            end = next((n for n in range(at, len(line)) if line[n].isspace()), len(line))
        words.append(line[at:end])
        at = end
    return words


def _lines(prompted: bool) -> Iterator[str]:
    while True:
        try:
            yield input("velocity> " if prompted else "")
        except EOFError:
            if prompted:
                print()
            return
        except KeyboardInterrupt:  # as in other shells: the line is given up
            print()


class _Prompt:
    """Lines of earlier times, and Tab, while the prompt is there."""

    def __init__(
        self,
        known: dict[str, argparse.ArgumentParser],
        names: Callable[[], list[str]],
        prompted: bool,
    ) -> None:
        self._known, self._names = known, names
        self._readline: Any = None
        state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
        self._file = Path(state, "velocity", "history")
        if prompted:
            try:
                import readline
            except ImportError:  # some builds of Python have none
                return
            self._readline = readline

    def __enter__(self) -> None:
        if self._readline is None:
            return
        self._readline.set_completer(self._complete)
        self._readline.set_completer_delims(" ")
        libedit = "libedit" in (self._readline.__doc__ or "")
        self._readline.parse_and_bind("bind ^I rl_complete" if libedit else "tab: complete")
        try:
            self._readline.read_history_file(self._file)
        except OSError:
            pass  # the first time

    def __exit__(self, *error: object) -> None:
        if self._readline is None:
            return
        self._readline.set_completer(None)
        try:
            self._file.parent.mkdir(parents=True, exist_ok=True)
            self._readline.set_history_length(HISTORY_MAX)
            self._readline.write_history_file(self._file)
            self._file.chmod(0o600)
        except OSError as reason:
            print(f"{self._file}: the history is not kept: {reason.strerror}", file=sys.stderr)

    def _complete(self, text: str, nth: int) -> str | None:
        line = self._readline.get_line_buffer()[: self._readline.get_begidx()]
        found = [each for each in self.choices(line.split(), text) if each.startswith(text)]
        return found[nth] + " " if nth < len(found) else None

    def choices(self, before: list[str], text: str) -> list[str]:
        """What may stand behind the words before."""
        if not before:
            return sorted([*self._known, "help", *ENDS])
        parser = self._known.get(before[0])
        if parser is None:
            return []
        if text.startswith("-"):
            return sorted(parser._option_string_actions)
        return self._names() if len(before) == 1 else []
