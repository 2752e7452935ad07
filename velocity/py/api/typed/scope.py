"""Scope: resolves the paths of a query to the places of a model."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from decimal import Decimal
from functools import wraps
from typing import Any

from velocity._core.errors import QueryError
from velocity.py.api.typed.shapes import Shaped, place_of
from velocity.py.language.id_field import ID
from velocity.py.schema.binding import Binding
from velocity.py.schema.coercion import coerced
from velocity.py.schema.places import Place
from velocity.py.schema.stored import PRIMITIVES, Form, as_strings

PATHS_MAX = 256  # resolved paths that a scope caches
_SPELLINGS = Decimal("1.0"), Decimal("1.00")
_AWARE = {"datetime", "AwareDatetime", "PastDatetime", "FutureDatetime"}
_WITHOUT_ZONE = {"NaiveDatetime", "date", "PastDate", "FutureDate"}


class _IdPlace(Place):
    """The document's id, which is always a string."""

    def __init__(self, binding: Binding[Any], by_field: bool) -> None:
        super().__init__([], binding.form)
        self._key = binding.key
        self.as_text = frozenset([int] if by_field and binding.has_integer_ids else [])

    def keeps(self, value: Any) -> bool:
        return type(value) is str and not self.as_text

    def encode(self, value: Any) -> Any:
        return as_strings(super().encode(self._key(value)))


@dataclass(frozen=True)
class Scope:
    """The objects that a filter or a pipeline stage sees.

    Attributes:
        root: Their place.
        form: How the collection stores values.
        binding: Set if they are documents, which have an id field and a version field.
        variables: The places of the variables of expressions.
        source: The name and the binding of the typed collection.
    """

    root: Place
    form: Form
    binding: Binding[Any] | None = None
    variables: Mapping[str, Place] = field(default_factory=dict)
    source: tuple[str, Binding[Any]] | None = None
    _located: dict[str, tuple[str, Place]] = field(default_factory=dict, init=False, compare=False)

    def locate(self, path: str) -> tuple[str, Place]:
        """Return the stored path and its place. Raises QueryError for the version field."""
        if (found := self._located.get(path)) is None:
            found = self._resolve(path)
            if len(self._located) < PATHS_MAX:
                self._located[path] = found
        return found

    def _resolve(self, path: str) -> tuple[str, Place]:
        binding = self.binding
        if binding is None or not self.is_special(path):
            return self.root.resolve(path)
        for what, special in (("version", binding.version), ("revision", binding.revision)):
            if special and path in special.aliases:
                raise QueryError(
                    f"{path!r} is the document's {what}, which cannot be queried or updated. Use "
                    "compare_and_swap for a write that depends on it"
                )
        return ID, _IdPlace(binding, path != ID) if self.is_special(ID) else self.root.at(ID)

    def whole(self) -> Place:
        """Return the place of the objects, for a use of all their fields."""
        return self.root

    def is_special(self, path: str) -> bool:
        """Whether a path stands for the document's id or version."""
        if self.binding is None or (isinstance(self.root, Shaped) and path in self.root.members):
            return False
        return path == ID or any(path in each.aliases for each in self.binding.specials)

    def below(self, place: Place) -> Scope:
        """Return the scope of the objects at a place."""
        return replace(self, root=place, binding=None)

    def of_collection(self, name: Any) -> Scope:
        """Return the scope of a collection's documents."""
        if self.source is None or name != self.source[0]:
            return self.below(self.unknown())
        return replace(self, root=self.source[1].root, binding=self.source[1])

    def unknown(self) -> Place:
        """Return a place that the model does not describe."""
        return Place([], self.form)

    def plain(self, value: Any) -> Any:
        """Convert a value that belongs to no field."""
        return self.form.encode(value)


def limits_depth[**P](convert: Callable[P, Any]) -> Callable[P, Any]:
    """Make a recursive conversion reject an argument that is too deep, or contains itself."""

    @wraps(convert)
    def call(*args: P.args, **kwargs: P.kwargs) -> Any:
        try:
            return convert(*args, **kwargs)
        except RecursionError:
            raise QueryError("the filter, update or pipeline is nested too deeply") from None

    return call


def require_order(operation: str, subject: Any, place: Place, operand: Any = None) -> None:
    """Raise QueryError unless the stored values at a place compare as the model's values do."""
    kinds = place.as_text
    if not kinds and operand is not None and type(operand) not in PRIMITIVES:
        given = {type(operand), *place_of(operand, place.form).as_text}
        kinds = frozenset(filter(place.misorders, given))
    if kinds and isinstance(place, _IdPlace):
        raise QueryError(
            f"{operation} is not supported on {subject!r:.80}, because ids are stored as strings, "
            "in which '10' precedes '9'. Copy the id to another field and use that, or use '_id' "
            "for the order of the strings"
        )
    if kinds:
        raise QueryError(
            f"{operation} is not supported on {subject!r:.80}, because its "
            f"{min(each.__name__ for each in kinds)} values are stored as strings",
            remedy="Store a number in a field for it. If a serializer makes the strings, remove it "
            "and call migrate_types()",
        )


def require_equality(operation: str, subject: Any, place: Place) -> None:
    """Raise QueryError if equal values can have different stored forms, such as 1.0 and 1.00."""
    if Decimal in place.as_text:
        if place.classes != [Decimal] or len({*map(place.encode, _SPELLINGS)}) > 1:
            require_order(operation, subject, place)


def rejects_time_zones(place: Place) -> bool:
    """Whether a place holds only dates or naive datetimes."""
    return bool(place.classes) and all(kind.__name__ in _WITHOUT_ZONE for kind in place.classes)


def range_bound(operator: str, subject: Any, place: Place, given: Any) -> Any:
    """Return the stored form of a bound. Raises QueryError if it is not comparable."""
    require_order(operator, subject, place, given)
    value, names = coerced(place, given), {kind.__name__ for kind in place.classes}
    is_aware = bool(names) and names <= _AWARE
    if isinstance(value, datetime) and value.tzinfo is not None:
        if rejects_time_zones(place):
            raise QueryError(
                f"{operator} on {subject!r:.80} requires a {min(names)}, got {given!r:.80}"
            )
    elif is_aware and isinstance(value, (date, str) if names == {"AwareDatetime"} else str):
        zone = " with a time zone" if names == {"AwareDatetime"} else ""
        raise QueryError(
            f"{operator} on {subject!r:.80} requires a datetime{zone}, got {given!r:.80}"
        )
    return place.encode(value)
