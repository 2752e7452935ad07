"""Parses an update (fields to merge, operators or a pipeline) once for any number of documents."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.errors import QueryError
from velocity.py.language.arguments import has_operators

if TYPE_CHECKING:
    from velocity.py.language.operators.paths import Fields


class Change(Protocol):
    """A parsed update."""

    @property
    def new_id(self) -> Any:
        """The id for a document that an upsert inserts, or None to generate one."""

    def apply(
        self, fields: Mapping[str, Any], id: str | None = None, inserting: bool = False
    ) -> Fields:
        """Return the new fields of the document with this id, without modifying `fields`."""


class _Merge:
    new_id = None

    def __init__(self, fields: Mapping[str, Any]) -> None:
        self._fields = fields

    def apply(
        self, fields: Mapping[str, Any], id: str | None = None, inserting: bool = False
    ) -> Fields:
        return {**fields, **self._fields}


class _Pipeline:
    new_id = None

    def __init__(self, stages: Any) -> None:
        from velocity.py.language.aggregate.registry import Context, compile_stages, run_stages
        from velocity.py.language.expressions.compiler import Compiler

        if not stages:
            raise QueryError("an update pipeline must have at least one stage")
        context = Context(Compiler("update"), None, within="an update")
        self._run = run_stages
        try:
            self._stages = compile_stages(context, stages)
        except RecursionError:
            raise QueryError("the update pipeline is nested too deeply") from None

    def apply(
        self, fields: Mapping[str, Any], id: str | None = None, inserting: bool = False
    ) -> Fields:
        [made] = self._run(self._stages, [{**fields, "_id": id}])
        if made.get("_id", id) != id:
            raise QueryError(
                f"update: a document's id cannot be changed (from {id!r} to {made['_id']!r:.80})"
            )
        return {name: value for name, value in made.items() if name != "_id"}


def read_update(
    update: Any,
    filter: Mapping[str, Any] | None = None,
    array_filters: Any = None,
) -> Change:
    """Parse an update. `filter` selected the documents and resolves `$`. Raises QueryError."""
    from velocity.py.language.operators import Update
    from velocity.py.language.operators.paths import kind_of

    if isinstance(update, (list, tuple)):
        if array_filters is not None:
            raise QueryError("array_filters cannot be used with an update pipeline")
        return _Pipeline(update)
    if not isinstance(update, Mapping):
        raise QueryError(f"update must be a dict or a pipeline (a list), got {kind_of(update)}")
    if has_operators(update):
        return Update(update, filter, array_filters)
    if array_filters is not None:
        raise QueryError("array_filters requires an update with operators")
    return _Merge(update)
