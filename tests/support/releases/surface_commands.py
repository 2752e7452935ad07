"""Reads the commands and their flags from the argparse parsers, including hidden ones."""

import argparse
import io
import re
import runpy
import sys
from contextlib import redirect_stderr, suppress
from typing import Any, NamedTuple
from unittest import mock

Commands = dict[str, dict[str, Any]]  # by the words after `velocity`

UNLIMITED = 999
COUNTS = {
    None: (1, 1),
    "?": (0, 1),
    "*": (0, UNLIMITED),
    "...": (0, UNLIMITED),
    "+": (1, UNLIMITED),
}
# A number, an address or an environment variable in a help text.
LITERAL = re.compile(r"\d[\d,.:]*|\$\w+|unix:\S+")
NUMBER = re.compile(r"\d[\d,]*(\.\d+)?")


class Flag(NamedTuple):
    takes_value: bool
    choices: list[str]
    defaults: list[str]  # the last applies if no environment variable is set


class Positionals(NamedTuple):
    minimum: int
    maximum: int
    choices: list[str]


def read_commands(recorded: Commands) -> Commands:
    """Describe every command.

    A recorded command or flag that no parser lists is tried, because it may be loaded on demand
    or translated before parsing.
    """
    found = _command_tree([], _parser_of())
    for name, command in recorded.items():
        words = name.split()
        parent = found.get(" ".join(words[:-1]))
        is_complete = name in found and command["flags"].keys() <= found[name]["flags"].keys()
        if is_complete or parent is None:
            continue
        parser = _parser_of(*words)
        if parser and (name in found or _describe(parser) != parent):
            found |= _command_tree(words, parser)
        if name in found:
            for flag, entry in command["flags"].items():
                if flag not in found[name]["flags"] and _accepts(words, flag, command["flags"]):
                    found[name]["flags"][flag] = entry
    return found


def _accepts(words: list[str], name: str, flags: dict[str, list]) -> bool:
    if any(other.startswith(name) for other in flags.keys() - {name}):
        return False  # it would be accepted as an abbreviation of the other flag
    flag = Flag(*flags[name])
    values = (flag.choices[:1] or ["1"]) if flag.takes_value else []
    return bool(_parser_of(*words, name, *values)) and not _parser_of(*words, "--no-such-flag")


def _parser_of(*words: str) -> argparse.ArgumentParser | None:
    """Return the parser that handles `velocity WORDS --help`, or None if that is rejected."""
    with (
        mock.patch.object(
            argparse._HelpAction, "__call__", autospec=True, side_effect=SystemExit
        ) as show_help,
        mock.patch.object(sys, "argv", ["velocity", *words, "--help"]),
        redirect_stderr(io.StringIO()),
        suppress(SystemExit),
    ):
        runpy.run_module("velocity", run_name="__main__")
    return show_help.call_args.args[1] if show_help.called else None


def _command_tree(words: list[str], parser: argparse.ArgumentParser) -> Commands:
    found = {" ".join(words): _describe(parser)}
    for action in parser._actions:
        if action.nargs == argparse.PARSER:
            for name, subparser in action.choices.items():
                found |= _command_tree([*words, name], subparser)
    return found


def _describe(parser: argparse.ArgumentParser) -> dict[str, Any]:
    flags, required = {}, []
    positionals = Positionals(0, 0, [])
    for action in parser._actions:
        choices = sorted(map(str, action.choices or ()))
        if action.option_strings:
            flag = Flag(action.nargs != 0, choices, _defaults(action, choices))
            flags |= dict.fromkeys(action.option_strings, flag)
            if action.required:
                required += action.option_strings
        elif action.nargs != argparse.PARSER:
            minimum, maximum = COUNTS.get(action.nargs, (action.nargs, action.nargs))
            positionals = Positionals(
                positionals.minimum + minimum,
                min(positionals.maximum + maximum, UNLIMITED),
                positionals.choices + choices,
            )
    return {"flags": flags, "required": required, "arguments": positionals}


def _defaults(action: argparse.Action, choices: list[str]) -> list[str]:
    """Return the parser's default, or else the values that the help documents as the default."""
    if type(action.default) in (str, int, float) and action.default != argparse.SUPPRESS:
        values = [str(action.default)]
    else:
        stated = " ".join(re.findall(r"\(([^()]*default[^()]*)\)", action.help or ""))
        words = re.split(r"[,;:]?\s+", stated)
        values = [word for word in words if word in choices or LITERAL.fullmatch(word)]
    return [
        f"{float(each.replace(',', '')):.15g}" if NUMBER.fullmatch(each) else each
        for each in values
    ]
