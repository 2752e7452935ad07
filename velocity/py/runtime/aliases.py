"""Every public name that has been replaced, and the code that keeps the old name working.

Help and output for people use only the current names, and the manual lists aliases in Upgrading.
Output for programs (dicts, JSON, metrics) has both.

`velocity.py.colonyos` is absent: it is the package that `velocity.colonyos` re-exports.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Self

# Current name -> alias.
ALIASES = {
    # Keys of Stats.extra and Health.checks.
    "memory_overhead": "memory_beside_cache",
    "replica_lag": "following",
    # Metrics.
    "velocity_memory_overhead_bytes": "velocity_memory_beside_cache_bytes",
    "velocity_member_is_leader": "velocity_member_leads",
    # A command, and an option of `velocity top`.
    "aggregate": "query",
    "--interval": "--every",
    # BackupReport.full and Member.error. Here the alias is the dataclass field, because
    # constructor calls, dataclasses.asdict and the wire protocol depend on field names.
    "full": "whole",
    "error": "trouble",
}
_CURRENT = {alias: name for name, alias in ALIASES.items()}


def spellings(name: str) -> tuple[str, ...]:
    """Return the current form of `name`, followed by its alias if it has one."""
    current = _CURRENT.get(name, name)
    return (current, ALIASES[current]) if current in ALIASES else (name,)


def with_aliases[Value](values: Mapping[str, Value]) -> dict[str, Value]:
    """Return a copy that has each value under all spellings of its key."""
    return {name: value for key, value in values.items() for name in spellings(key)}


def without_aliases[Value](values: Mapping[str, Value]) -> dict[str, Value]:
    """Return a copy that has each value under its current name only."""
    return {_CURRENT.get(key, key): value for key, value in values.items()}


def repr_without_aliases(record: Any) -> str:
    """Return the repr of a dataclass, with the current names of its fields."""
    values = {field.name: getattr(record, field.name) for field in dataclasses.fields(record)}
    shown = ", ".join(f"{name}={value!r}" for name, value in without_aliases(values).items())
    return f"{type(record).__name__}({shown})"


class SchemaAliases:
    """The base class that gives Schema `from_dataclass`, the alias of `from_model`."""

    if TYPE_CHECKING:

        @classmethod
        def from_model(cls, model: type, name: str | None = None, strict: bool = False) -> Self: ...

    @classmethod
    def from_dataclass(cls, model: type, name: str | None = None, strict: bool = False) -> Self:
        """Alias of `from_model`."""
        return cls.from_model(model, name, strict)
