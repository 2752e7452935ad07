"""completion: scripts by which shells complete commands and their options."""

from __future__ import annotations

import argparse
import shlex
from collections.abc import Callable, Iterator
from typing import Any

from velocity.py.cli.common.options import add_command

Parsers = dict[str, argparse.ArgumentParser]


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands, "completion", None, "print a script by which a shell completes commands"
    )
    parser.add_argument("shell", choices=sorted(SCRIPTS), help="which shell reads it")
    parser.set_defaults(run=lambda options: run_completion(options, commands.choices))


def run_completion(options: argparse.Namespace, known: Parsers) -> int:
    for line in SCRIPTS[options.shell](known):
        print(line)
    return 0


def _below(parser: argparse.ArgumentParser) -> Parsers:
    """The commands of a command, such as `cluster members`."""
    found = [action.choices for action in parser._actions if action.nargs == argparse.PARSER]
    return dict(found[0] or {}) if found else {}


def _options(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    """With those of the commands below."""
    parsers = [parser, *_below(parser).values()]
    options = [action for each in parsers for action in each._actions if action.option_strings]
    return list({_long(action): action for action in options}.values())


def _long(action: argparse.Action) -> str:
    return action.option_strings[-1]


def _bash(known: Parsers) -> Iterator[str]:
    yield "_velocity() {"
    yield '  local word="${COMP_WORDS[COMP_CWORD]}" words'
    yield '  case "${COMP_WORDS[1]}" in'
    for name, parser in known.items():
        words = " ".join([*_below(parser), *map(_long, _options(parser))])
        yield f"    {name}) words={shlex.quote(words)} ;;"
    yield "  esac"
    yield f'  [ "$COMP_CWORD" = 1 ] && words={shlex.quote(" ".join(known))}'
    yield '  COMPREPLY=($(compgen -W "$words" -- "$word"))'
    yield "}"
    yield "complete -o default -F _velocity velocity"  # files, where nothing fits


def _zsh(known: Parsers) -> Iterator[str]:
    yield "autoload -U +X compinit bashcompinit && compinit && bashcompinit"
    yield from _bash(known)


def _fish(known: Parsers) -> Iterator[str]:
    for name, parser in known.items():
        about = shlex.quote(str(parser.description))
        yield f"complete -c velocity -n __fish_use_subcommand -f -a {name} -d {about}"
        for below, under in _below(parser).items():
            yield (
                f'complete -c velocity -n "__fish_seen_subcommand_from {name}" '
                f"-f -a {below} -d {shlex.quote(str(under.description))}"
            )
        for action in _options(parser):
            option = _long(action).removeprefix("--")
            about = shlex.quote((action.help or "").replace("%%", "%"))
            takes = "" if action.nargs == 0 else " -r"
            yield (
                f'complete -c velocity -n "__fish_seen_subcommand_from {name}" '
                f"-l {option}{takes} -d {about}"
            )


SCRIPTS: dict[str, Callable[[Parsers], Iterator[str]]] = {
    "bash": _bash,
    "fish": _fish,
    "zsh": _zsh,
}
