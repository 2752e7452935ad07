"""The registry of pipeline stages, and the pipeline compiler.

The docstring of a stage's compile function describes the stage in
docs/reference/aggregation-operators.md.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn, Protocol

from velocity._core.limits import LongList, checked, held
from velocity.py.language.expressions.compiler import Compiler
from velocity.py.language.expressions.registry import Expression
from velocity.py.language.expressions.values import Fields, fail
from velocity.py.language.loading import load
from velocity.py.language.unknown_names import unknown_name
from velocity.py.language.workspace import Workspace

if TYPE_CHECKING:
    from velocity._core.document import Document

Stage = Callable[[Iterable[Fields]], Iterable[Fields]]

FIND = "find"  # Context.within for the projection of a query
STREAMED_MAX = 100  # consecutive stages; each adds frames to the C stack


class Target(Protocol):
    """A collection that $out or $merge writes to."""

    @property
    def _backend(self) -> Any: ...
    @property
    def _evicts(self) -> bool: ...
    def _attempts(self, call: str) -> Any: ...
    def _observed(self) -> tuple[Target, Any]: ...
    def _ids(self) -> list[str]: ...
    def find_one(self, filter: Mapping[str, Any], /) -> Document | None: ...
    def find(self, filter: Mapping[str, Any], /, *, limit: int) -> Any: ...


class Database(Protocol):
    """Access to other collections, for the stages that need it."""

    def check(self, name: str) -> None:
        """Raise VelocityError if this is not a valid collection name."""

    def documents(self, name: str, stages: list[Stage]) -> Iterable[Fields]:
        """Run stages on a collection. A collection that does not exist is empty."""

    def is_indexed(self, name: str, path: str) -> bool:
        """Return whether an index of a collection supports lookups by this path."""

    def size(self, name: str) -> int:
        """Estimate the number of documents in a collection."""

    @property
    def join_batch(self) -> int:
        """The number of documents for which a join fetches the matches at once."""

    @property
    def workspace(self) -> Workspace:
        """The resources of each stage in the running call."""

    def matching(self, name: str, filter: Mapping[str, Any]) -> tuple[int, Iterable[Fields]] | None:
        """Return the number of a filter's matches, and those in id order. Return None if they
        exceed the memory of the workspace.
        """

    def with_ids(self, name: str, ids: Iterable[str]) -> Iterable[Fields]:
        """Return those of these documents that exist, one at a time."""

    def check_output(self, name: str) -> None:
        """Raise ConsistencyError if the pipeline may not write to this collection."""

    def target(self, name: str) -> Target | None:
        """End the pipeline's reads. Return the live collection, or None if it does not exist."""

    def create(self, name: str, documents: Mapping[str, Fields]) -> Target:
        """Create an empty collection for these documents, unless they cannot be stored."""


class Context(NamedTuple):
    """The position of a stage, for error messages, and the resources available to it."""

    compiler: Compiler
    database: Database | None  # None in an update
    scope: Mapping[str, Any] = MappingProxyType({})  # values of the compiler's variables
    within: str = ""  # the enclosing stage or call
    found_by: Mapping[str, Any] | None = None  # the filter that selected the input, for `$`

    @property
    def location(self) -> str:
        return self.compiler.location

    @property
    def workspace(self) -> Workspace:
        """The resources of the stage in the running call. Requires: it is not in an update."""
        assert self.database is not None
        return self.database.workspace

    def at(self, name: str) -> Context:
        return self._replace(compiler=self.compiler.at(name))

    def fail(self, reason: str | Exception) -> NoReturn:
        fail(self.location, reason)

    def expression(self, spec: Any) -> Expression:
        return self.compiler.expression(spec)


class StageDefinition(NamedTuple):
    """A registered stage: its documentation and its compile function."""

    argument: str
    description: str
    family: str  # the module that declares it
    compile: Callable[[Context, Any], Stage]
    in_updates: bool


STAGES: dict[str, StageDefinition] = {}  # those of the families that have been imported
# The modules that register them, the common ones first.
_FAMILIES = ("stages", "reshape", "group", "lookup", "outputs", "window", "densify")


def load_stage(name: Any) -> bool:
    """Return whether a stage exists."""
    return load(name, STAGES, "velocity.py.language.aggregate", _FAMILIES)


def all_stages() -> Mapping[str, StageDefinition]:
    load_stage("")  # the search for an unknown name loads every family
    return STAGES


def stage(name: str, argument: str, *, in_updates: bool = False) -> Callable[[Any], Any]:
    """Register a stage: a function or class that is called with the context and the argument."""

    def declare(compile: Any) -> Any:
        description = (inspect.getdoc(compile) or "").replace("\n", " ")
        family = compile.__module__.rpartition(".")[2]
        STAGES[name] = StageDefinition(argument, description, family, compile, in_updates)
        return compile

    return declare


def compile_stages(context: Context, stages: Any) -> list[Stage]:
    """Compile a pipeline. A QueryError reports the zero-based position of an invalid stage."""
    from velocity.py.language.aggregate.stages import fuse

    if not isinstance(stages, (list, tuple)):
        context.fail(f"a pipeline must be a list of stages, got {type(stages).__name__}")
    compiled: list[Stage] = []
    filter = None
    for position, spec in enumerate(stages):
        inner = context.at(f"stage {position}")._replace(found_by=filter)
        if not isinstance(spec, Mapping) or len(spec) != 1:
            inner.fail(f"a stage must be a dict with exactly one key, got {spec!r:.80}")
        [(name, argument)] = spec.items()
        _check_name(inner, name)
        _check_position(inner.at(name), name, position, len(stages))
        made = STAGES[name].compile(inner.at(name), argument)
        vars(made)["source"] = [(name, argument)]
        filter = argument if name == "$match" else None
        compiled[-2:] = fuse(compiled[-2:], made)
    return compiled


def source_of(stage: Stage) -> list[tuple[str, Any]]:
    """Return the name and the argument of each stage that was compiled into this one."""
    return list(vars(stage)["source"])


def _check_name(context: Context, name: Any) -> None:
    exists = load_stage(name)
    if exists and (context.database or STAGES[name].in_updates):
        return
    known = [name for name, each in all_stages().items() if each.in_updates or context.database]
    if not exists:
        context.fail(unknown_name("stage", name, known))
    context.fail(f"{name} is not allowed in {context.within}: expected one of {', '.join(known)}")


def _check_position(context: Context, name: str, position: int, count: int) -> None:
    if name in ("$out", "$merge"):
        if context.within:
            context.fail(f"cannot be used inside {context.within}")
        if position < count - 1:
            context.fail("must be the last stage")
    if name == "$facet" and context.within == name:
        context.fail("cannot be used inside another $facet")
    if name == "$documents" and position:
        context.fail("must be the first stage")


def run_stages(stages: Iterable[Stage], documents: Iterable[Fields]) -> Iterable[Fields]:
    for number, each in enumerate(stages, 1):
        if number % STREAMED_MAX == 0:
            documents = LongList(held(documents))
        documents = each(checked(documents))
    return documents
