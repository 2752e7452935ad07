"""Checks the arguments of a deterministic call (state/closed.py) before it is proposed.

The checks run on an empty private database, so they depend on neither the documents nor `default`.
A write of documents that fails them is evaluated on this node instead (evaluation.py), where the
standard implementation converts its values or raises the usual error.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from typing import Any

from velocity._core.arguments import each
from velocity._core.engine import as_pair
from velocity._core.errors import NotFoundError
from velocity.py.api.backend import Op
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Method
from velocity.py.api.transactions.batch import BRANCH_KINDS, WRITES, checked, checked_condition
from velocity.py.api.writes.bulk import id_and_fields, id_list
from velocity.py.api.writes.dry_run import validate_ops
from velocity.py.api.writes.swap import checked_swap
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.raft.capabilities import ONE_VALUE_MODEL
from velocity.py.config.settings import Config
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.embedded.collection import EmbeddedCollection
from velocity.py.language.arguments import has_operators
from velocity.py.language.operators.paths import LIST_FILL_MAX, list_position
from velocity.py.language.updates import read_update
from velocity.py.records.enums import Consistency
from velocity.py.records.results import CASRequest

PADDING_MAX = 4 * LIST_FILL_MAX  # list items that one call may make every node allocate
_ANY, _LEGACY = "any", "legacy"  # valid names and ids


class Validator:
    """Thread-safe. Each check takes the arguments of its method, and yields writes to encode."""

    def __init__(self, node: Node) -> None:
        self._node, self._backend = node, EmbeddedBackend(Config())
        self._backend.create_native_collection(_ANY, None, None, True)
        self._backend.create_collection(_LEGACY, None, None)
        self._native, self._legacy = map(self._backend.local_collection, (_ANY, _LEGACY))
        self._checks: dict[str, Callable[..., Iterable[Op]]] = {
            **dict.fromkeys(("put", "insert", "replace"), self._put),
            **dict.fromkeys(("put_many", "insert_many"), self._put_many),
            **dict.fromkeys(("clear", "expire", "popitem"), lambda: ()),
            "setdefault": lambda id, default=None: self._put(
                id, {} if default is None else default
            ),
            "pop": lambda id, default=None: self._put(id, {_ANY: default}),
            "delete": lambda id, *, consistency=None: self._delete_many(
                [id], consistency=consistency
            ),
            "delete_many": self._delete_many,
            "update": self._update,
            "compare_and_swap": self._compare_and_swap,
            "batch": lambda operations: self._operations(operations, WRITES),
            "transact": self._transact,
            "commit": self._commit,
        }

    def close(self) -> None:
        self._backend.close()

    @property
    def _empty(self) -> EmbeddedCollection:
        """Native values fail the checks while a node may evaluate calls with them differently."""
        is_upgraded = ONE_VALUE_MODEL.is_in(self._node.replica.members.version)
        return self._native if is_upgraded else self._legacy

    def accepts(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> bool:
        """Whether the arguments of a deterministic write are valid and need no conversion."""
        check = self._checks[method]
        try:
            validate_ops(self._backend.engine, *check(*args, **kwargs))
        except Exception:
            return False
        return True

    def accepts_op(self, op: Op) -> bool:
        """Like `accepts`, for one operation of a batch."""
        return self.accepts("commit", [[op]], {})

    def accepts_update(self, update: Any, ttl: Any) -> bool:
        """Like `accepts`, for a deterministic update of any document."""
        return self.accepts("update", [_ANY, update], {"ttl": ttl})

    def _put(
        self, id: Any, fields: Any = None, *, ttl: Any = None, consistency: Any = None
    ) -> list[Op]:
        _check_level(consistency)
        return [("put", self._empty, *id_and_fields(id, fields), ttl, None)]

    def _put_many(self, pairs: Any, *, ttl: Any = None, consistency: Any = None) -> Iterator[Op]:
        yield from self._put(_ANY, {}, ttl=ttl, consistency=consistency)
        for pair in each(_ordered(pairs), "put", "pairs"):
            id, fields = as_pair(pair)
            yield "put", self._empty, id, fields, None, None

    def _delete_many(self, ids: Any, *, consistency: Any = None) -> Iterator[Op]:
        _check_level(consistency)
        for id in id_list(_ordered(ids), "delete"):
            yield "delete", self._empty, id, None, None, None

    def _update(
        self,
        id: Any,
        fields: Any,
        *,
        ttl: Any = None,
        array_filters: None = None,
        consistency: Any = None,
    ) -> list[Op]:
        _check_level(consistency)
        if not has_operators(fields):
            return [("update", self._empty, id, fields, ttl, None)]
        _check_growth([fields])
        program: Any = self._empty._edit_program(fields)
        if program is not None:
            return [("edit", self._empty, id, program, ttl, None)]
        read_update(fields)
        operands = [operand for paths in fields.values() for operand in paths.items()]
        return [("update", self._empty, id, {_ANY: operands}, ttl, None)]

    def _compare_and_swap(
        self,
        id: Any,
        expected: Any = None,
        value: Any = None,
        expected_version: Any = None,
        replace: Any = False,
        ttl: Any = None,
        consistency: Any = None,
    ) -> list[Op]:
        checked_swap(self._empty, CASRequest(id, expected, value, expected_version, replace, ttl))
        return self._put(id, {_ANY: replace}, consistency=consistency)

    def _commit(self, ops: Any) -> Iterator[Op]:
        for kind, _, id, fields, ttl, expected in ops:
            yield kind, self._empty, id, fields, ttl, expected

    def _operations(self, operations: Any, kinds: tuple[str, ...]) -> Iterator[Op]:
        ops = list(checked(_ordered(operations), kinds, None))
        _check_growth(op.fields for op in ops if op.kind == "update" and has_operators(op.fields))
        for op in ops:
            check = self._update if op.kind == "update" else self._put
            yield from check(op.id, {} if op.fields is None else op.fields, ttl=op.ttl)

    def _transact(self, compare: Any = (), then: Any = (), otherwise: Any = ()) -> Iterator[Op]:
        for position, item in enumerate(_ordered(compare)):
            condition = checked_condition(item, position, None)
            yield from self._put(condition.id, condition.fields or {})
        for branch in (then, otherwise):
            yield from self._operations(branch, BRANCH_KINDS)


def _check_level(consistency: Any) -> None:
    if consistency is not None:
        Consistency(consistency)


def _check_growth(updates: Iterable[Any]) -> None:
    """A position beyond the end of a list pads it, so a short update can exhaust the memory."""
    paths = (path for update in updates for its in update.values() for path in its if "." in path)
    positions = (list_position(part) or 0 for path in paths for part in path.split("."))
    if sum(min(each, LIST_FILL_MAX) for each in positions) > PADDING_MAX:
        raise ValueError("the updates may build more than a document can hold")


def _ordered(items: Any) -> Any:
    if isinstance(items, set):
        raise TypeError("a set has a different order on each node")
    return items


def check_catalog_change(
    method: Method, collection: Collection | None, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> None:
    """Make the change in an empty database, which raises if an argument is invalid."""
    with closing(EmbeddedBackend(Config())) as backend:
        if collection is not None:
            backend.create_collection(collection.name, None, None, not collection._is_legacy)
            try:
                method.invoke(backend.collection(collection.name), *args, **kwargs)
            except NotFoundError:  # the replica may have the index that is dropped
                if not all(isinstance(name, str) for name in (*args, *kwargs.values())):
                    raise
        elif method.name == "create_collection":
            schema = args[1] if isinstance(args[0], str) else None  # deep nesting truncates a call
            backend.create_collection(args[0], schema, None, kwargs.get("native_types", False))
        else:
            for name in args:
                backend.create_collection(name, None, None)
