"""The shell command: runs the other commands on one database, from a prompt or from a pipe."""

import argparse
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from typing import Any

from velocity._core.plurals import counted
from velocity._core.suggestions import did_you_mean
from velocity.py.runtime.extras import missing_extra
from velocity.py.tools.cli.common.arguments import EXIT_INPUT, Parser
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.database import open_database
from velocity.py.tools.cli.common.groups import command_list
from velocity.py.tools.cli.common.numbers import human_duration
from velocity.py.tools.cli.common.options import add_command, add_database, add_place
from velocity.py.tools.cli.utilities.shell_words import split, statements
from velocity.py.tools.console import redaction
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.streams import standard_input

Main = Callable[[list[str]], int]

PROMPT = "velocity> "
CONTINUATION = "... ".rjust(len(PROMPT))
EXIT_COMMANDS = ("exit", "quit")
EXIT_SIGNAL = 128  # plus the signal's number
HELP_FOOTER = "Type 'help COMMAND' for its options and examples, or 'exit' to quit."


def add_commands(commands: Any, program: Parser, main: Main) -> None:
    """Register the shell, which runs each command of `program` by calling `main`."""
    parser = add_command(
        commands,
        "shell",
        lambda options: run_shell(options, program, main),
        "start an interactive prompt",
        ["shell -d shop", "shell --connect 127.0.0.1:7001"],
        "At the prompt, omit 'velocity' and the database options. JSON needs no quotes, and may "
        "span lines. Requires the cli extra.",
    )
    add_database(parser)
    add_place(parser)


def run_shell(options: argparse.Namespace, program: Parser, main: Main) -> int:
    for package in ("json5", "prompt_toolkit"):
        if find_spec(package) is None:
            raise InputError(missing_extra("the shell", package, "cli"))
    database = _database_arguments(options)
    with open_database(options, read_only=True) as db:
        count = counted(len(db.list_collections()), "collections")
    if interactive := standard_input().isatty():
        print(f"{count}. Type 'help' to list the commands, or 'exit' to quit.")
    code = 0
    for statement in _prompted(options, program) if interactive else statements(_piped()):
        try:
            words = split(statement)
            redaction.register(words)
            if words[:1] and words[0] in EXIT_COMMANDS:
                break
            if words:
                started = time.perf_counter()
                code = _run(words, database, program, main)
                if interactive and words[0] != "help":
                    print_notice(f"({human_duration(time.perf_counter() - started)})")
        except InputError as error:
            print_notice(str(error))
            code = EXIT_INPUT
    return code


def _piped() -> Iterator[str]:
    with suppress(EOFError):
        while True:
            yield input()


def _prompted(options: argparse.Namespace, program: Parser) -> Iterator[str]:
    """Yield the commands that the user enters. Pasted text may have several."""
    read = _editor(options, program)
    while True:
        try:
            yield from statements(read().split("\n"))
        except EOFError:
            print()
            return
        except KeyboardInterrupt:  # discard the input, as other shells do
            print()


def _editor(options: argparse.Namespace, program: Parser) -> Callable[[], str]:
    from velocity.py.tools.cli.utilities.shell_completion import Completions
    from velocity.py.tools.cli.utilities.shell_prompt import line_editor

    database = partial(open_database, options, read_only=True)
    completions = Completions(_available(program), ["help", *EXIT_COMMANDS], database)
    return line_editor(PROMPT, CONTINUATION, completions)


def _available(program: Parser) -> dict[str, Parser]:
    """Return the commands that the shell offers: those that work on a database."""
    return {
        name: parser
        for name, parser in program.commands.items()
        if parser.get_default("on_database") and name != "shell"
    }


def _command(name: str, program: Parser) -> Parser:
    """Look up a command by its name. Raises InputError if the shell does not offer it."""
    available = _available(program)
    if name not in program.commands:
        suggestion = did_you_mean(name, [*available, "help", *EXIT_COMMANDS])
        hint = suggestion or ". Type 'help' to list the commands"
        raise InputError(f"unknown command {name!r:.80}{hint}")
    if name not in available:
        raise InputError(f"command {name!r} is not available in the shell")
    return available[name]


def _run(words: list[str], database: list[str], program: Parser, main: Main) -> int:
    name, *arguments = words
    if name == "help":
        if arguments and arguments[0] not in ("help", *EXIT_COMMANDS):
            parser = _command(arguments[0], program)
            parser.commands.get("".join(arguments[1:2]), parser).print_help()
        else:
            print(f"{command_list(_available(program))}\n\n{HELP_FOOTER}")
        return 0
    parser = _command(name, program)
    if not parser.commands and "--storage-mode" not in parser.options:  # it works on files
        database = [each for each in database if not each.startswith("--storage-mode=")]
    try:
        return main([name, *database, *arguments])
    except SystemExit as end:  # the parser has printed its error or help, or a signal has arrived
        if not isinstance(end.code, int) or end.code > EXIT_SIGNAL:
            raise
        return end.code


def _database_arguments(options: argparse.Namespace) -> list[str]:
    """Return the arguments that select the shell's database, to pass to every command."""
    arguments = []
    credentials = "tls_ca", "tls_cert", "tls_key", "token_file"
    for name in ("data_dir", "storage_mode", "connect", "timeout", *credentials):
        if value := getattr(options, name):
            arguments.append(f"--{name.replace('_', '-')}={value}")
    return arguments
