"""The completion command: generates completion scripts for bash, zsh and fish."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Callable, Iterator
from typing import Any

from velocity.py.cli.common.arguments import Parser, one_of
from velocity.py.cli.common.options import add_command

Parsers = dict[str, Parser]


def add_commands(commands: Any, program: Parser) -> None:
    parser = add_command(
        commands,
        "completion",
        lambda options: run_completion(options, program.visible_commands),
        "print a completion script for bash, zsh or fish",
        [
            "completion bash > ~/.local/share/bash-completion/completions/velocity",
            "completion fish > ~/.config/fish/completions/velocity.fish",
        ],
    )
    parser.add_argument("shell", help="shell to generate the script for", **one_of(sorted(SCRIPTS)))


def run_completion(options: argparse.Namespace, commands: Parsers) -> int:
    for line in SCRIPTS[options.shell](commands):
        print(line)
    return 0


def _options(parser: Parser) -> list[argparse.Action]:
    """Return the visible options of a command and of its subcommands."""
    parsers = [parser, *parser.visible_commands.values()]
    options = [action for each in parsers for action in each.visible_options.values()]
    return list({_long(action): action for action in options}.values())


def _long(action: argparse.Action) -> str:
    return action.option_strings[-1]


def _bash(commands: Parsers) -> Iterator[str]:
    yield "_velocity() {"
    yield '  local word="${COMP_WORDS[COMP_CWORD]}" words'
    yield '  case "${COMP_WORDS[1]}" in'
    for name, parser in commands.items():
        words = " ".join([*parser.visible_commands, *map(_long, _options(parser))])
        yield f"    {name}) words={shlex.quote(words)} ;;"
    yield "  esac"
    yield f'  [ "$COMP_CWORD" = 1 ] && words={shlex.quote(" ".join(commands))}'
    yield '  COMPREPLY=($(compgen -W "$words" -- "$word"))'
    yield "}"
    yield "complete -o default -F _velocity velocity"  # fall back to file names


def _zsh(commands: Parsers) -> Iterator[str]:
    yield "autoload -U +X compinit bashcompinit && compinit && bashcompinit"
    yield from _bash(commands)


def _fish(commands: Parsers) -> Iterator[str]:
    for name, parser in commands.items():
        description = shlex.quote(parser.summary)
        yield f"complete -c velocity -n __fish_use_subcommand -f -a {name} -d {description}"
        for action_name, action_parser in parser.visible_commands.items():
            yield (
                f'complete -c velocity -n "__fish_seen_subcommand_from {name}" '
                f"-f -a {action_name} -d {shlex.quote(action_parser.summary)}"
            )
        for action in _options(parser):
            option = _long(action).removeprefix("--")
            description = shlex.quote((action.help or "").replace("%%", "%"))
            takes = "" if action.nargs == 0 else " -r"
            yield (
                f'complete -c velocity -n "__fish_seen_subcommand_from {name}" '
                f"-l {option}{takes} -d {description}"
            )


SCRIPTS: dict[str, Callable[[Parsers], Iterator[str]]] = {
    "bash": _bash,
    "fish": _fish,
    "zsh": _zsh,
}
