"""The roles that a call requires, derived from the method table.

A method of a collection requires the role that matches its `access`, on that collection. A method
of the database requires the admin role, unless it has a rule here. A call is rejected if its
arguments do not show which collections it uses.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, cast

from velocity._core.errors import QueryError, SchemaError
from velocity._core.foreign import Default, plain
from velocity.py.api.backend import CONDITIONS
from velocity.py.api.methods import Access, Method, Target, operation_of
from velocity.py.config.access import Role
from velocity.py.language.aggregate.registry import Context, Database, compile_stages
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.records.operation import BatchOperation
from velocity.py.records.query import Query
from velocity.py.records.results import Compare
from velocity.py.rpc.dispatch import WireCall, parse_collection

Requirement = tuple[Role, str | None]  # a role on a collection, or None for the entire database

_ROLE_FOR = {Access.READ: Role.READ_ONLY, Access.WRITE: Role.READ_WRITE, Access.ADMIN: Role.ADMIN}


def requirements(call: WireCall, default: Default | None) -> Iterable[Requirement]:
    """Return all that a call requires. Raises QueryError or SchemaError if it is malformed.

    `default` is the database's, which may convert parts of a pipeline.
    """
    method = call.method
    if method.target is Target.DATABASE:
        return _DATABASE_RULES.get(method.name, _administration)(call)
    own = _role_for(method), _name_in(call.collection)
    if method.name == "aggregate":
        return own, *_of_pipeline(plain(_first_argument(call, "pipeline"), default))
    if method.name == "open_cursor" and "pipeline" in call.kwargs:
        return own, *_of_pipeline(plain(call.kwargs["pipeline"], default))
    return (own,)


def _role_for(method: Method) -> Role:
    return Role.ADMIN if method.needs_admin else _ROLE_FOR[method.access]


def _name(name: Any) -> str:
    if type(name) is not str:
        raise SchemaError(f"collection name must be a string, got {type(name).__name__}")
    return name


def _name_in(handle: Any) -> str:
    return _name(parse_collection(handle)[0])


def _first_argument(call: WireCall, keyword: str) -> Any:
    return call.args[0] if call.args else call.kwargs.get(keyword)


class _PipelineCollections:
    """Stands in for the database while a pipeline is compiled, and records the names in it."""

    def __init__(self) -> None:
        self.found: list[Requirement] = []

    def check(self, name: str) -> None:
        self.found.append((Role.READ_ONLY, name))

    def check_output(self, name: str) -> None:
        self.found.append((Role.READ_WRITE, name))


def _of_pipeline(pipeline: Any) -> list[Requirement]:
    collections = _PipelineCollections()
    try:
        compile_stages(Context(Compiler(""), cast(Database, collections)), pipeline)
    except RecursionError:
        raise QueryError("the pipeline is nested too deeply") from None
    return collections.found


# --- methods of the database ---


def _any_role(call: WireCall) -> Iterable[Requirement]:
    return ()


def _administration(call: WireCall) -> Iterable[Requirement]:
    return [(Role.ADMIN, None)]


def _statistics(call: WireCall) -> Iterable[Requirement]:
    return [(Role.READ_ONLY, None)]


def _named_collection(call: WireCall) -> Iterable[Requirement]:
    return [(_role_for(call.method), _name(_first_argument(call, "name")))]


def _both_names(call: WireCall) -> Iterable[Requirement]:
    return [(Role.READ_WRITE, _name(name)) for name in (*call.args, *call.kwargs.values())]


def _query(call: WireCall) -> Iterable[Requirement]:
    query = _first_argument(call, "query")
    if not isinstance(query, Query):
        raise QueryError(f"query must be a Query, got {type(query).__name__}")
    return [(Role.READ_ONLY, _name(query.collection))]


def _cluster(call: WireCall) -> Iterable[Requirement]:
    role = _role_for(operation_of(call.method, call.args))
    return () if role is Role.READ_ONLY else _administration(call)


def _snapshot(call: WireCall) -> Iterable[Requirement]:
    """Each read of the snapshot is authorized like any other."""
    return [(Role.READ_ONLY, _name_in(each)) for listed in call.args[1:] for each in listed]


def _commit(call: WireCall) -> Iterator[Requirement]:
    for kind, handle, *_ in _first_argument(call, "ops"):
        yield Role.READ_ONLY if kind in CONDITIONS else Role.READ_WRITE, _name_in(handle)


def _operations(call: WireCall) -> Iterator[Requirement]:
    """Both branches of `transact` count, whichever one runs."""
    for argument in (*call.args, *call.kwargs.values()):
        if not isinstance(argument, Iterable):
            raise QueryError(f"operations must be an iterable, got {type(argument).__name__}")
        for item in argument:
            if isinstance(item, BatchOperation):
                role = Role.READ_ONLY if item.kind == "get" else Role.READ_WRITE
                yield role, _name(item.collection)
            elif isinstance(item, Compare):
                yield Role.READ_ONLY, _name(item.collection)
            elif isinstance(item, Mapping) and "collection" in item:
                yield Role.READ_ONLY, _name(item["collection"])
            else:
                raise QueryError(f"expected a BatchOperation or a Compare, got {item!r:.80}")


_DATABASE_RULES: dict[str, Callable[[WireCall], Iterable[Requirement]]] = {
    "batch": _operations,
    "calls": _statistics,
    "close_snapshot": _any_role,
    "cluster": _cluster,
    "collection": _named_collection,
    "commit": _commit,
    "config": _any_role,
    "create_collection": _named_collection,
    "drop_collection": _named_collection,
    "health": _any_role,
    "list_collections": _any_role,
    "owner": _any_role,
    "query": _query,
    "rename_collection": _both_names,
    "revalidate": _commit,
    "slow_queries": _statistics,
    "snapshot": _snapshot,
    "stats": _statistics,
    "transact": _operations,
}
