"""Tab completion in the shell: commands, options, operators, and names from the database."""

import argparse
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from velocity._core.errors import VelocityError
from velocity._core.filter_arguments import DOCUMENT_OPERATORS, FIELD_OPERATORS
from velocity.py.api.database import VelocityDB
from velocity.py.language.aggregate.registry import all_stages
from velocity.py.language.expressions.accumulators import ACCUMULATORS
from velocity.py.language.expressions.registry import all_operators
from velocity.py.language.operators import UPDATE_OPERATORS
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.utilities.shell_words import JSON_TOKEN, Word, words_of
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import WRAPPERS

SAMPLE = 100  # the documents whose fields are offered, and the ids
_FILTERS = (*FIELD_OPERATORS, "$and", "$or", "$nor", *DOCUMENT_OPERATORS)
_OPERATORS = {
    "update": (*UPDATE_OPERATORS, "$each"),
    "pipeline": (*all_stages(), *ACCUMULATORS, *all_operators()),
}
_IDENTIFIER = re.compile(r"[A-Za-z_$][\w$]*", re.ASCII)


class Choice(NamedTuple):
    """A completion, which is shown as `name`. `text` replaces `typed` characters."""

    name: str
    text: str
    typed: int


class Completions:
    """Completes the given commands. `others` are the shell's own, and `open` opens the database."""

    def __init__(
        self, commands: Mapping[str, Parser], others: Sequence[str], open: Callable[[], VelocityDB]
    ) -> None:
        self._commands, self._others, self._open = commands, others, open

    def at_end_of(self, text: str) -> list[Choice]:
        """Return the completions for the text before the cursor."""
        before = words_of(text)
        is_typing = before and before[-1].start + len(before[-1].text) == len(text)
        word = before.pop() if is_typing else Word(len(text), "")
        try:
            choices = set(self._choices([_bare(each.text) for each in before], word))
        except VelocityError, InputError:  # running the command will report it
            return []
        return sorted(each for each in choices if each.name.isprintable())

    def _choices(self, before: list[str], word: Word) -> Iterable[Choice]:
        if before in ([], ["help"]):
            return _words([*self._commands, *self._others], word.text)
        parser, arguments = self._commands.get(before[0]), before[1:]
        if parser is not None and parser.commands:
            if not arguments and not word.text.startswith("-"):
                return _words(parser.commands, word.text)
            name = arguments.pop(0) if arguments else parser.default_command
            parser = parser.commands.get(name or "")
        if parser is None:
            return []
        action, given = _next_argument(parser, arguments, word.is_json)
        if word.text.startswith("-") and not (action and action.option_strings):
            return _words(parser.listed_options, word.text)
        if action is None:
            return []
        if action.choices:
            return _words(action.choices, word.text)
        with self._open() as db:
            return list(_values(db, action, given.get("collection", ""), word))


def _bare(text: str) -> str:
    return text[1:].removesuffix(text[0]) if text.startswith(("'", '"')) else text


def _next_argument(
    parser: Parser, arguments: Sequence[str], is_json: bool
) -> tuple[argparse.Action | None, dict[str, str]]:
    """Return the argument that the next word is a value of, and the values before it."""
    positionals = [action for action in parser.arguments if not action.option_strings]
    given: dict[str, str] = {}
    option = None
    for word in arguments:
        if option is not None:
            positionals = [action for action in positionals if action.dest != option.dest]
            given[option.dest], option = word, None
        elif word in parser.options:
            option = None if parser.options[word].nargs == 0 else parser.options[word]
        elif positionals and not word.startswith("--"):
            given[positionals[0].dest] = word
            if positionals[0].nargs not in ("*", "+"):
                positionals.pop(0)
    if is_json:  # the id of update is optional
        positionals = [action for action in positionals if action.dest != "id"]
    return option or next(iter(positionals), None), given


def _values(db: VelocityDB, action: argparse.Action, name: str, word: Word) -> Iterable[Choice]:
    if word.is_json:
        operators = (*_FILTERS, *WRAPPERS, *_OPERATORS.get(action.dest, ()))
        return _in_json(word.text, _fields(db, name), operators, action.dest == "pipeline")
    if action.dest in ("collection", "collections"):
        return _words(db.list_collections(), word.text)
    if action.dest == "queue":
        return _words(db.list_queues(), word.text)
    if action.dest == "index":
        return _words([index.name for index in db[name].indexes], word.text)
    if action.dest == "id":
        found = db[name].scan(_bare(word.text) or None, limit=SAMPLE)
        return _words([document.id for document in found], word.text)
    if action.dest in ("fields", "sort"):
        typed = word.text.rpartition(",")[2].removeprefix("-")
        names = [each for each in _fields(db, name) if not re.search(r"[\s,]", each)]
        return [Choice(each, each, len(typed)) for each in names if each.startswith(typed)]
    return []


def _words(names: Iterable[str], typed: str) -> Iterator[Choice]:
    """Complete an entire word, in quotes if it requires them."""
    for name in names:
        if name.startswith(_bare(typed)):
            quote = "" if re.fullmatch(r"""[^\s{\["']\S*""", name) else '"' if "'" in name else "'"
            if not quote or quote not in name:
                yield Choice(name, f"{quote}{name}{quote} ", len(typed))


def _in_json(
    text: str, fields: Sequence[str], operators: Sequence[str], has_references: bool
) -> Iterator[Choice]:
    """Complete a key, or with `has_references` a value such as "$city"."""
    tokens = [token for token in JSON_TOKEN.finditer(text) if not token["comment"]]
    is_typing = tokens[-1].end() == len(text) and tokens[-1].lastgroup in ("bare", "unclosed")
    typed = tokens.pop()[0] if is_typing else ""
    brackets: list[str] = []
    for token in tokens:
        if token[0] in "{[":
            brackets.append(token[0])
        elif token[0] in "}]":
            brackets.pop()
    start = _bare(typed)
    if brackets[-1:] == ["{"] and tokens[-1][0] in "{,":
        for name in operators if start.startswith("$") else fields:
            if name.startswith(start):
                is_bare = start == typed and _IDENTIFIER.fullmatch(name)
                yield Choice(name, f"{name if is_bare else _quoted(name, typed)}: ", len(typed))
    elif has_references and start.startswith("$"):
        for name in fields:
            if name.startswith(start[1:]):
                yield Choice(f"${name}", _quoted(f"${name}", typed), len(typed))


def _quoted(name: str, typed: str) -> str:
    if typed.startswith("'") and not re.search(r"['\\]", name):
        return f"'{name}'"
    return json.dumps(name, ensure_ascii=False)


def _fields(db: VelocityDB, name: str) -> list[str]:
    """Return the fields of the schema, of the indexes and of the first documents."""
    if name not in db:
        return []
    collection = db[name]
    found = {field.name for field in collection.schema or ()}
    found.update(path.removeprefix("-") for index in collection.indexes for path in index.fields)
    for document in collection.scan(limit=SAMPLE):
        found.update(_paths(document.fields))
    return list(found)


def _paths(value: Any, prefix: str = "") -> Iterator[str]:
    if isinstance(value, Mapping):
        for name, item in value.items():
            yield prefix + name
            yield from _paths(item, f"{prefix}{name}.")
    elif isinstance(value, list):
        for item in value[:SAMPLE]:
            yield from _paths(item, prefix)
