"""The parser of a command's arguments: argparse, with options wherever one types them."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Any, NoReturn

EXIT_INPUT = 2


class Parser(argparse.ArgumentParser):
    """Reports bad input in one line.

    For argparse an argument that may be left out is left out when an option stands before it, and a
    value that begins with - is an option. So it gets the options first, each in one word with its
    value.
    """

    def error(self, message: str) -> NoReturn:
        self.exit(EXIT_INPUT, f"{self.prog}: {message} (see {self.prog} --help)\n")

    def parse_known_args(  # type: ignore[override]
        self, args: Sequence[str] | None = None, namespace: Any = None
    ) -> tuple[argparse.Namespace, list[str]]:
        if args is not None and self._subparsers is None:
            args = self._sorted(args)
        return super().parse_known_args(args, namespace)

    def _sorted(self, words: Sequence[str]) -> list[str]:
        options, others, at = [], [], 0
        while at < len(words) and words[at] != "--":
            word, at = words[at], at + 1
            if not self._is_option(word):
                others.append(word)
                continue
            action = self._named(word)
            takes = action is not None and action.nargs is None and at < len(words)
            if takes and words[at] != "--" and self._named(words[at]) is None:
                word, at = f"{word}={words[at]}", at + 1
            options.append(word)
        return [*options, *others, *words[at:]]

    def _is_option(self, word: str) -> bool:
        number = self._negative_number_matcher.match(word)
        return word[:1] == "-" and word != "-" and " " not in word and not number

    def _named(self, word: str) -> argparse.Action | None:
        """The option of this name, or of the only one that begins so."""
        known = self._option_string_actions
        names = [name for name in known if word[:2] == "--" and name.startswith(word)]
        return known.get(word) or (known[names[0]] if len(names) == 1 else None)
