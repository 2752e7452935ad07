"""The shell command: an interactive prompt with history and tab completion."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from velocity._core.suggestions import did_you_mean
from velocity.py.cli.common import redaction
from velocity.py.cli.common.arguments import EXIT_INPUT, Parser
from velocity.py.cli.common.console import print_notice
from velocity.py.cli.common.database import open_database
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.groups import command_list
from velocity.py.cli.common.json_text import DECODER
from velocity.py.cli.common.options import add_command, add_database
from velocity.py.runtime.aliases import spellings

Main = Callable[[list[str]], int]

HISTORY_MAX = 1000  # lines
EXIT_COMMANDS = ("exit", "quit")
HELP_FOOTER = "Type 'help COMMAND' for its options and examples, or 'exit' to quit."


def add_commands(commands: Any, program: Parser, main: Main) -> None:
    """Register the shell, which runs each command of `program` by calling `main`."""
    parser = add_command(
        commands,
        "shell",
        lambda options: run_shell(options, program, main),
        "start an interactive prompt",
        ["shell -d shop", "shell --connect 127.0.0.1:7001"],
        "At the prompt, omit 'velocity' and the database options. JSON needs no quotes.",
    )
    add_database(parser)


def run_shell(options: argparse.Namespace, program: Parser, main: Main) -> int:
    database = _database_arguments(options)
    count = len(_names(options))
    interactive = sys.stdin is not None and sys.stdin.isatty()
    if interactive:
        plural = "" if count == 1 else "s"
        print(f"{count} collection{plural}. Type 'help' to list the commands, or 'exit' to quit.")
    code = 0
    with _Prompt(_available(program), lambda: _names(options), interactive):
        for line in _lines(interactive):
            try:
                words = split(line)
                redaction.register(words)
                if words[:1] and words[0] in EXIT_COMMANDS:
                    return code
                if words:
                    code = _run(words, database, program, main)
            except InputError as error:
                print_notice(str(error))
                code = EXIT_INPUT
    return code


def _available(program: Parser) -> dict[str, Parser]:
    """Return the commands that the shell offers: those that work on a database."""
    return {
        name: parser
        for name, parser in program.visible_commands.items()
        if parser.get_default("on_database") and name != "shell"
    }


def _command(name: str, program: Parser) -> Parser:
    """Look up a command by its name or alias. Raises InputError if the shell does not offer it."""
    available = _available(program)
    if name not in program.commands:
        suggestion = did_you_mean(name, [*available, "help", *EXIT_COMMANDS])
        hint = suggestion or ". Type 'help' to list the commands"
        raise InputError(f"unknown command {name!r:.80}{hint}")
    current = spellings(name)[0]
    if current not in available:
        raise InputError(f"command {name!r} is not available in the shell")
    return available[current]


def _run(words: list[str], database: list[str], program: Parser, main: Main) -> int:
    name, *arguments = words
    if name == "help":
        if arguments and arguments[0] not in ("help", *EXIT_COMMANDS):
            _command(arguments[0], program).print_help()
        else:
            print(f"{command_list(_available(program))}\n\n{HELP_FOOTER}")
        return 0
    _command(name, program)
    try:
        return main([name, *database, *arguments])
    except SystemExit as end:  # the parser has already printed its error or help
        return end.code if isinstance(end.code, int) else 1


def _database_arguments(options: argparse.Namespace) -> list[str]:
    """Return the arguments that select the shell's database, to pass to every command."""
    arguments = []
    credentials = "tls_ca", "tls_cert", "tls_key", "token_file"
    for name in ("data_dir", "storage_mode", "connect", "timeout", *credentials):
        if value := getattr(options, name):
            arguments += [f"--{name.replace('_', '-')}", str(value)]
    return arguments


def _names(options: argparse.Namespace) -> list[str]:
    with open_database(options, read_only=True) as db:
        return db.list_collections()


def split(line: str) -> list[str]:
    """Split a line into bare words, quoted strings and JSON values. Raises InputError."""
    words, at = [], 0
    while at < len(line):
        if line[at].isspace():
            at += 1
            continue
        if line[at] in "{[":
            try:
                _, end = DECODER.raw_decode(line, at)
            except ValueError as error:
                raise InputError(f"invalid JSON: {error}") from None
            except RecursionError:
                raise InputError("invalid JSON: nested too deeply") from None
        elif line[at] in "'\"":
            end = line.find(line[at], at + 1) + 1
            if not end:
                raise InputError(f"unclosed quote {line[at]} at column {at + 1}")
            words.append(line[at + 1 : end - 1])
            at = end
            continue
        else:
            end = next((n for n in range(at, len(line)) if line[n].isspace()), len(line))
        words.append(line[at:end])
        at = end
    return words


def _lines(interactive: bool) -> Iterator[str]:
    while True:
        try:
            yield input("velocity> " if interactive else "")
        except EOFError:
            if interactive:
                print()
            return
        except KeyboardInterrupt:  # discard the line, as other shells do
            print()


class _Prompt:
    """A context manager that enables readline's history and tab completion."""

    def __init__(
        self,
        commands: dict[str, Parser],
        names: Callable[[], list[str]],
        interactive: bool,
    ) -> None:
        self._commands, self._names = commands, names
        self._readline: Any = None
        state = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
        self._file = Path(state, "velocity", "history")
        if interactive:
            try:
                import readline
            except ImportError:  # some Python builds lack it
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
            pass  # no history yet

    def __exit__(self, *error: object) -> None:
        if self._readline is None:
            return
        self._readline.set_completer(None)
        for at in reversed(range(self._readline.get_current_history_length())):
            if any(map(redaction.has_secret, self._readline.get_history_item(at + 1).split())):
                self._readline.remove_history_item(at)
        try:
            self._file.parent.mkdir(parents=True, exist_ok=True)
            self._readline.set_history_length(HISTORY_MAX)
            self._readline.write_history_file(self._file)
            self._file.chmod(0o600)
        except OSError as reason:
            print(f"{self._file}: cannot save the history: {reason.strerror}", file=sys.stderr)

    def _complete(self, text: str, nth: int) -> str | None:
        line = self._readline.get_line_buffer()[: self._readline.get_begidx()]
        found = [each for each in self.choices(line.split(), text) if each.startswith(text)]
        return found[nth] + " " if nth < len(found) else None

    def choices(self, before: list[str], text: str) -> list[str]:
        """Return the completions for `text`, which follows the words in `before`."""
        if not before:
            return sorted([*self._commands, "help", *EXIT_COMMANDS])
        if before == ["help"]:
            return sorted(self._commands)
        parser = self._commands.get(before[0])
        if parser is None:
            return []
        if parser.commands:
            if len(before) == 1 and not text.startswith("-"):
                return sorted(parser.visible_commands)
            before = before[1:] or [parser.default_command or ""]
            parser = parser.commands.get(before[0], parser)
        if text.startswith("-"):
            return sorted(parser.visible_options)
        return self._names() if len(before) == 1 else []
