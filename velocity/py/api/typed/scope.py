"""Scope: resolves the paths of a query to the places of a model."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import wraps
from typing import Any, ParamSpec

from velocity._core.errors import QueryError
from velocity._core.foreign import Default, plain
from velocity.py.language.id_field import ID
from velocity.py.schema.binding import Binding
from velocity.py.schema.places import Place
from velocity.py.schema.text_types import written

P = ParamSpec("P")


class _IdPlace(Place):
    """The document's id, which is always a string."""

    def __init__(self, binding: Binding[Any], by_field: bool) -> None:
        super().__init__([], binding.default)
        self._key = binding.key
        self.unordered = int if by_field and binding.has_integer_ids else None

    def encode(self, value: Any) -> Any:
        return super().encode(self._key(value))


@dataclass(frozen=True)
class Scope:
    """The objects that a filter or a pipeline stage sees.

    Attributes:
        root: Their place.
        default: The database's `default` function.
        binding: Set if they are documents, which have an id field and a version field.
        named: The places of top-level names that `root` does not describe.
    """

    root: Place
    default: Default | None
    binding: Binding[Any] | None = None
    named: Mapping[str, Place] = field(default_factory=dict)

    def locate(self, path: str) -> tuple[str, Place]:
        """Return the stored path and its place. Raises QueryError for the version field."""
        first, _, rest = path.partition(".")
        if first in self.named:
            return path, self.named[first].at(rest) if rest else self.named[first]
        if (binding := self.binding) is not None:
            if path == ID or (binding.id and path in binding.id.aliases):
                return ID, _IdPlace(binding, by_field=path != ID)
            if binding.version and path in binding.version.aliases:
                raise QueryError(
                    f"{path!r} is the document's version, which cannot be queried or updated. Use "
                    "compare_and_swap for a write that depends on it"
                )
        return path, self.root.at(path)

    def below(self, place: Place) -> Scope:
        """Return the scope of the objects at a place."""
        return Scope(place, self.default)

    def unknown(self) -> Place:
        """Return a place that the model does not describe."""
        return Place([], self.default)

    def plain(self, value: Any) -> Any:
        """Convert a value that belongs to no field."""
        return plain(value, self.default or written)


def limits_depth(convert: Callable[P, Any]) -> Callable[P, Any]:
    """Make a recursive conversion reject an argument that is too deep, or contains itself."""

    @wraps(convert)
    def call(*args: P.args, **kwargs: P.kwargs) -> Any:
        try:
            return convert(*args, **kwargs)
        except RecursionError:
            raise QueryError("the filter, update or pipeline is nested too deeply") from None

    return call


def require_order(operation: str, path: str, place: Place, operand: Any = None) -> None:
    """Raise QueryError unless the stored values at a place compare as the model's values do."""
    kind = place.unordered
    if kind is None and operand is not None and place.misorders(type(operand)):
        kind = type(operand)
    if kind is not None:
        raise QueryError(
            f"{operation} is not supported on {path!r}, because its {kind.__name__} values are "
            "stored as strings. Store a number in a field for it, such as an amount in cents"
        )
