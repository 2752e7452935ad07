"""Lets the MongoDB index of a numeric path give way to a document that it cannot hold.

An index on "a.0" rejects {"a": [{"0": 1}]}, where the number is both a position and a key. That
document is valid, so queries do without the index until it is gone and `create_index` is repeated.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from pymongo.errors import PyMongoError

from velocity._core.errors import PerformanceWarning, SchemaError
from velocity._core.usage import warn_application
from velocity.py.mongodb.client.connection import Connection
from velocity.py.mongodb.client.errors import AMBIGUOUS_POSITION, code_of
from velocity.py.mongodb.definitions import ddl
from velocity.py.mongodb.definitions.definition import Definition
from velocity.py.mongodb.layout import has_position
from velocity.py.records.index_info import IndexDefinition


def create_indexes(
    connection: Connection, definition: Definition, indexes: Sequence[IndexDefinition]
) -> None:
    """Build the indexes that can hold the documents, and warn of the others."""
    numeric = [each for each in indexes if any(has_position(path) for path, _ in each.fields)]
    others = [each for each in indexes if each not in numeric]
    ddl.create_indexes(connection, definition.stored_name, others)
    for index in numeric:
        try:
            ddl.create_indexes(connection, definition.stored_name, [index])
        except SchemaError as error:
            if not _is_ambiguity(error):
                raise
            _warn(definition, index)


def giving_way[T](
    connection: Connection, write: Callable[[], T], written: Iterable[tuple[Definition, Any]]
) -> T:
    """Run a write that can be repeated. `written` has the fields of each of its documents."""
    try:
        return write()
    except SchemaError as error:
        if not _is_ambiguity(error):
            raise
    obstacles = {
        (definition.stored_name, stored.name): (definition, index)
        for definition, fields in written
        for index, stored in definition.stored_indexes
        if any(_is_ambiguous(fields, path.split(".")) for path, _ in index.fields)
    }
    for names, (definition, index) in obstacles.items():
        _warn(definition, index)  # first, because the program may treat it as an error
        ddl.drop_index(connection, *names)
    return write()


def _is_ambiguity(error: SchemaError) -> bool:
    cause = error.__cause__
    return isinstance(cause, PyMongoError) and code_of(cause) == AMBIGUOUS_POSITION


def _is_ambiguous(value: Any, parts: list[str]) -> bool:
    if not parts or not isinstance(value, (dict, list)):
        return False
    name, *rest = parts
    if isinstance(value, dict):
        return _is_ambiguous(value.get(name), rest)
    if name.isdecimal() and int(name) < len(value):
        is_key = any(isinstance(each, dict) and name in each for each in value)
        return is_key or _is_ambiguous(value[int(name)], rest)
    return any(_is_ambiguous(each, parts) for each in value)


def _warn(definition: Definition, index: IndexDefinition) -> None:
    message = (
        f"queries cannot use index {index.name!r} of collection {definition.name!r}: in a "
        "document, a number of its path is both a position in a list and a key of one of its "
        "objects. Rename the key, and call create_index again"
    )
    warn_application(message, PerformanceWarning)
