"""Rejects the paths that a strict schema lacks, for a handle whose schema may be one.

The paths that have passed are in `Findings.passed`, where the core finds them. Any other takes a
new read of the schema, which may have changed.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from velocity._core.engine import ASSIGNING_OPERATORS, WouldBlock
from velocity._core.errors import QueryError
from velocity._core.suggestions import similar
from velocity._core.usage import advisory, is_checked
from velocity.py.api.checks import paths
from velocity.py.api.checks.sampling import CHECKS_MAX
from velocity.py.language.id_field import ID


def _of_update(update: Any) -> Iterator[paths.Use]:
    """The schema itself rejects an assignment to an undeclared field."""
    return (each for each in paths.of_update(update) if each.kind not in ASSIGNING_OPERATORS)


_USES: dict[str, Callable[[Any], Iterator[paths.Use]]] = {
    "filter": paths.of_filter,
    "sort": paths.of_sort,
    "fields": paths.of_projection,
    "pipeline": paths.of_pipeline,
    "field": paths.of_field,
    "path": paths.of_field,
    "update": _of_update,
}


def check_paths(handle: Any, arguments: Mapping[str, Any], may_wait: bool) -> None:
    """Check arguments that have the names of `_USES`. `may_wait` is as for `Sampler.review`."""
    if not is_checked():
        return
    used = {use.path for name in _USES.keys() & arguments for use in _USES[name](arguments[name])}
    passed: set[Any] = handle._findings.passed
    if unknown := {path.partition(".")[0] for path in used} - passed - {ID}:
        if not may_wait:
            raise WouldBlock
        if (declared := _declared(handle)) is None:
            return
        passed.update(declared)
        if name := min(unknown.difference(declared), default=None):
            raise QueryError(
                f"{name!r:.80} is not a field of the strict schema of {handle.name!r}",
                suggestions=similar(name, declared),
                remedy="Use a declared field, or add this one with evolve()",
            )
    if len(passed) < CHECKS_MAX:
        passed.update(used, (f"-{path}" for path in used))


def _declared(handle: Any) -> list[str] | None:
    """Return the fields of the schema, unless it is not strict or cannot be read."""
    with advisory():
        if (schema := handle.schema) is not None and schema.strict:
            return list(schema.fields)
        handle._findings.may_be_strict = False
    return None
