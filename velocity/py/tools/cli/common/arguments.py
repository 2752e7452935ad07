"""The argument parser: argparse with options in any position and short errors with suggestions."""

import argparse
import re
import sys
from collections.abc import Collection, Sequence
from typing import Any, NoReturn

from velocity._core.suggestions import did_you_mean
from velocity.py.tools.console import redaction

EXIT_INPUT = 2

_NEGATIVE_NUMBER = re.compile(r"-\.?\d")


class Parser(argparse.ArgumentParser):
    """An ArgumentParser that reports invalid input in one line.

    argparse treats an optional positional argument as absent if an option precedes it, and treats
    a value that starts with "-" as an option. This class therefore moves the options to the front
    and joins each with its value. It also rejects unknown options and commands itself, because
    argparse's handling of them differs between Python versions.

    An option with the `dest` of the first positional argument is another way to give that
    argument. It is recognized only as a separate word, and never in place of an option's value.

    Attributes:
        summary: One line that describes the command in lists.
        examples: Complete command lines, shown in the help.
        commands: The subcommands by name.
        default_command: The subcommand that runs if none is given. With one, the options of a
            subcommand may also precede it.
    """

    def __init__(self, **settings: Any) -> None:
        super().__init__(formatter_class=argparse.RawDescriptionHelpFormatter, **settings)
        self.summary = ""
        self.examples: Sequence[str] = ()
        self.commands: dict[str, Parser] = {}
        self.default_command: str | None = None
        self._command_noun = ""
        self.register("type", int, _integer)
        self.register("type", float, _number)

    def add_commands(self, noun: str, **settings: Any) -> Any:
        """Require a subcommand, stored in the attribute `noun`. Return as add_subparsers does."""
        action = self.add_subparsers(
            prog=self.prog, metavar=noun.upper(), dest=noun, required=True, **settings
        )
        self.commands, self._command_noun = action.choices, noun
        return action

    @property
    def arguments(self) -> list[argparse.Action]:
        """All options and positional arguments. argparse has no public way to list them."""
        return self._actions

    @property
    def options(self) -> dict[str, argparse.Action]:
        """The options, by each of their names."""
        return {name: action for action in self.arguments for name in action.option_strings}

    @property
    def listed_options(self) -> list[str]:
        """The names of the options that the help shows."""
        return [name for name, each in self.options.items() if each.help != argparse.SUPPRESS]

    def error(self, message: str) -> NoReturn:
        message = redaction.redacted(message)
        if "arguments are required" in message and self._gives_positional("-c"):
            message += ". Without -c NAME, the first argument is the collection"
        self.exit(EXIT_INPUT, f"{self.prog}: {message} (see {self.prog} --help)\n")

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[argparse.Namespace, list[str]]:
        words = sys.argv[1:] if args is None else args
        redaction.register(words)
        if self.default_command is not None:
            words = self._command_first(words, self.default_command)
        return super().parse_known_args(self._options_first(words), namespace)

    def _command_first(self, words: Sequence[str], default: str) -> Sequence[str]:
        """Move the subcommand to the front, or put the default there."""
        at = 0
        while at < len(words) and words[at] != "--":
            word = words[at]
            if not word.startswith("-"):
                return [word, *words[:at], *words[at + 1 :]]
            if self._option(word) is not None:  # --help
                return [word]
            actions = [command._option(word) for command in self.commands.values()]
            at += 2 if any(action and action.nargs is None for action in actions) else 1
        return [default, *words]

    def _options_first(self, words: Sequence[str]) -> list[str]:
        """Reorder the words up to "--" or a subcommand, and check the names among them."""
        options, named, positionals, at = [], [], [], 0
        while at < len(words) and words[at] != "--":
            word = words[at]
            if not self._is_option(word):
                if self.commands:
                    self._check_command(word)
                    break
                positionals.append(word)
                at += 1
                continue
            at += 1
            if word.startswith("--"):  # argparse would resolve an abbreviation differently
                name, equals, value = word.partition("=")
                word = self._matches(name)[0] + equals + value
            action = self._option(word)
            takes_value = action is not None and action.nargs is None and at < len(words)
            if takes_value and self._can_be_value(words[at]):
                word, at = f"{word}={words[at]}", at + 1
            name, equals, value = word.partition("=")
            if equals and self._gives_positional(name):
                named.append(value)
            else:
                options.append(word)
        if not any(map(self._gives_positional, self.options)):
            return [*options, *positionals, *words[at:]]
        first = self._positional_actions()[0]
        if len(named) > 1 and first.nargs != "*":
            self.error(f"this command takes one {first.dest}, got {len(named)}")
        positionals = [*named, *positionals, *words[at + 1 :]]
        return [*options, "--", *positionals] if positionals else options

    def _can_be_value(self, word: str) -> bool:
        return word != "--" and (self._option(word) is None or self._gives_positional(word))

    def _positional_actions(self) -> list[argparse.Action]:
        return [action for action in self.arguments if not action.option_strings]

    def _gives_positional(self, name: str) -> bool:
        """Whether this is the name of an option that gives the first positional argument."""
        option = self._option(name)
        return option is not None and any(
            first.dest == option.dest for first in self._positional_actions()[:1]
        )

    def _check_command(self, word: str) -> None:
        if word not in self.commands:
            if f"--{word}" in self.options:
                suggestion = f". Did you mean '--{word}'?"
            else:
                suggestion = did_you_mean(word, self.commands)
            self.error(f"unknown {self._command_noun} {word!r:.80}{suggestion}")

    def _is_option(self, word: str) -> bool:
        """Return whether a word is an option. Exit if that option is unknown or ambiguous."""
        name = word.partition("=")[0] if word.startswith("--") else word[:2]
        matches = self._matches(name)
        if len(matches) > 1:
            choices = " or ".join(map(repr, matches))
            self.error(f"ambiguous option {name!r}. Did you mean {choices}?")
        is_cut = not word.startswith("--") and word != name  # such as -city
        if matches and not (is_cut and self._gives_positional(name)):
            return True
        if word[:1] != "-" or word == "-" or " " in word or _NEGATIVE_NUMBER.match(word):
            return False
        name = word.partition("=")[0]
        self.error(f"unknown option {name!r:.80}{self._option_hint(name)}")

    def _option_hint(self, name: str) -> str:
        """Return the advice for an unknown option, or ""."""
        if any(name in command.options for command in self.commands.values()):
            return f". Put it after the {self._command_noun}"
        if name == "--connect":
            return ". This command does not connect to a database"
        if hint := did_you_mean(name, [each for each in self.listed_options if each[:2] == "--"]):
            return hint
        if self._positional_actions() and not self.commands and not name.startswith("--"):
            return ". Put -- before an argument that starts with '-'"
        return ""

    def _matches(self, name: str) -> list[str]:
        """Return the option with this name, or else the long options that it abbreviates."""
        options = self.options
        if name in options:
            return [name]
        return [each for each in options if name.startswith("--") and each.startswith(name)]

    def _option(self, name: str) -> argparse.Action | None:
        matches = self._matches(name)
        return self.options[matches[0]] if len(matches) == 1 else None


def one_of(choices: Collection[str]) -> dict[str, Any]:
    """Return the keyword arguments of add_argument for a value that must be one of `choices`."""

    def checked(text: str) -> str:
        if text in choices:
            return text
        hint = did_you_mean(text, choices) or f". Expected one of {', '.join(map(repr, choices))}"
        raise argparse.ArgumentTypeError(f"invalid choice {text!r:.80}{hint}")

    return {"type": checked, "choices": choices}


def _integer(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"must be an integer, got {text!r:.80}") from None


def _number(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"must be a number, got {text!r:.80}") from None
