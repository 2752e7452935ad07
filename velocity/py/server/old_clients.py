"""Keeps collections with native types from clients that do not announce `types` in their HELLO.

Such a client cannot decode their values, and would write strings in their place.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from velocity._core.errors import ConfigError, NotFoundError, QueryError, SchemaError
from velocity.py.api.database import VelocityDB
from velocity.py.rpc.dispatch import Execute, WireCall
from velocity.py.rpc.non_native_operations import mark_non_native
from velocity.py.rpc.session import Session
from velocity.py.server.requirements import requirements
from velocity.py.wire.native_types import is_native_number

_RETURN_NUMBERS = "collection", "create_collection"


def upgrade_required(name: object = None) -> ConfigError:
    subject = "the collection" if name is None else f"collection {name!r:.300}"
    return ConfigError(
        f"{subject} has native types, which this client does not support",
        code="upgrade_required",
        remedy="Upgrade the client to VelocityDB 0.3.0 or later",
    )


def check_numbers(call: WireCall) -> None:
    """Reject a call that has the number of a collection with native types."""
    named = [op[1] for op in call.args[0]] if call.method.commits else [call.collection]
    for name, number in filter(None, named):
        if is_native_number(number):
            raise upgrade_required(name)


def execute_without_types(
    execute: Execute, db: VelocityDB, call: WireCall, session: Session
) -> Any:
    """Execute a call, unless it touches a collection with native types."""
    check_numbers(call)
    names = list(dict.fromkeys(_names_in(db, call)))
    for name in names:
        with suppress(NotFoundError, SchemaError):  # the call reports it
            if db._handle(name).native_types:
                raise upgrade_required(name)
    if call.method.takes_operations:
        mark_non_native(names, call.args, call.kwargs)
    result = execute(db, call, session)
    if call.method.name in _RETURN_NUMBERS and is_native_number(result):
        raise upgrade_required(*call.args[:1])
    return result


def _names_in(db: VelocityDB, call: WireCall) -> Iterator[str]:
    """Yield the collections that a call finds by name."""
    method = call.method
    if method.name == "backup":
        yield from db.list_collections()
    elif method.names_collection or method.takes_pipeline or method.takes_operations:
        with suppress(QueryError, SchemaError):  # the call is invalid, and reports that
            yield from (name for _, name in requirements(call, db._backend.default) if name)
