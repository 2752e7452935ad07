"""The rule of typed writes: store the validated instance, or raise if it would not read back."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.instances import INVALID
from velocity.py.schema.differences import MISSING, Cause, Difference, differences, value_at
from velocity.py.schema.hints import is_typed_dict
from velocity.py.schema.losses import LossError, require_stored, unwanted
from velocity.py.schema.retained import Retainer, with_untouched
from velocity.py.values.equality import copied, values_equal

if TYPE_CHECKING:
    from velocity.py.schema.binding import Binding

ReadStored = Callable[[str], Document | None]


@dataclass
class Declarations:
    """The top-level fields that a collection's schema and indexes declare.

    Attributes:
        names: These are stored even if they are the id field or an alias.
        defaults: Those of the schema, which take precedence over the model's.
        allowed: The fields of a strict schema. None means any.
        change: The last change of a definition in this process before they were read.
        expires: When they must be read again, by `time.monotonic`.
    """

    names: set[str] = field(default_factory=set)
    defaults: dict[str, Any] = field(default_factory=dict)
    allowed: frozenset[str] | None = None
    change: object = None
    expires: float = 0.0


class ValidatedWrite:
    """The fields of one document, and the instance that they are read as.

    Raises one of INVALID if there is no such instance, or if a value would be lost. A value that
    the stored document already has stays, also if the model would not write it.
    """

    def __init__(
        self, binding: Binding[Any], declared: Declarations, id: str, given: Any, version: int = 1
    ) -> None:
        self._binding, self._declared = binding, declared
        self._id, self._version = id, version
        self._given = given
        self._instance = self._read(given)

    def of_value(self, value: Any, read_stored: ReadStored | None) -> Any:
        """Return the fields to store for the instance or the dict that was given."""
        stored: dict[str, Any] = {}
        lost = self._losses(value)
        if found := lost + _ordinary(self._binding, unwanted(self._binding.root, self._given)):
            if read_stored and (old := read_stored(self._id)) is not None:
                stored = old.to_dict()
            require_stored(found, stored)
            self._restore(lost)
            for each in self._losses(value):
                if (
                    value_at(self._given, each.path) is MISSING
                    or each.cause is not Cause.UNDECLARED
                ):
                    raise LossError(each)
        present = dict.fromkeys(self._declared.names) | stored
        return self._stable(self._retaining(self._dumped(), present), stored)

    def _restore(self, lost: list[Difference]) -> None:
        """Put the values that the model has left out or changed back into the given fields."""
        for each in lost:
            if each.path and type(parent := value_at(self._given, each.path[:-1])) in (dict, list):
                parent[each.path[-1]] = self._binding.form.encode(each.value)
        self._instance = self._read(self._given)

    def of_document(self) -> Any:
        """Return the fields to store for the document that an upsert inserts."""
        require_wanted(self._binding, self._given, {})
        require_stored(self._dropped(self._given), {})
        return self._stable(self._retaining(self._dumped(), self._given, adds_none=True), {})

    def of_update(self, old: Mapping[str, Any] | None) -> Any:
        """Return the fields to store for the result of an update, after `require_wanted`.

        Args:
            old: The fields before the update. Those that it does not affect stay as they are.
                None stores the validated values of all fields.
        """
        given, root = self._given, self._binding.root
        validated = self._dumped()
        if old is not None and not values_equal(validated, given):
            require_stored(self._dropped(_changed(given, old)), old)
            old_validated = None
            with suppress(*INVALID):  # the update repairs the document
                before = ValidatedWrite(self._binding, self._declared, self._id, old, self._version)
                old_validated = before._dumped()
            if old_validated is not None:
                validated = with_untouched(root, validated, given, old, old_validated)
        return self._stable(self._retaining(validated, given), old or {})

    def _dumped(self) -> Any:
        """Return the stored form of the instance."""
        try:
            return self._binding._stored(self._id, self._instance, self._declared.names)
        except Exception as error:  # a property or a serializer may raise anything
            raise ValueError(f"serializing it raised {error!r:.200}") from error

    def _retaining(self, validated: Any, present: Any, adds_none: bool = False) -> Any:
        """Add the given fields that the model does not write. See `Retainer.merge`."""
        root, given = self._binding.root, self._given
        fields = Retainer(root.has_unstored, adds_none).merge(root, validated, given, present)
        return self._restricted(fields) if type(fields) is type(given) is dict else fields

    def _restricted(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Leave out what a strict schema would reject, and keep the special fields as given."""
        allowed, given = self._declared.allowed, self._given
        specials = {each.stored for each in self._binding.specials}
        return {
            name: given[name] if name in specials else each
            for name, each in fields.items()
            if name in given or (name not in specials and (allowed is None or name in allowed))
        }

    def _stable(self, fields: Any, old: Mapping[str, Any]) -> Any:
        """Return the fields, with the old values for those that would not read back equal."""
        given = self._given
        if values_equal(fields, given) or not (changes := self._changes(fields)):
            return fields
        volatile = changes.keys() & self._changes(given).keys()
        for path, each in changes.items():
            if path not in volatile:
                if not values_equal(value_at(given, path), value_at(old, path)):
                    raise LossError(each)
            elif each.cause is Cause.VALIDATION:
                raise ValueError(
                    f"{each.field!r:.80} would read back as another value each time. Set it before "
                    "the write, and not in a validator"
                )
        if type(fields) is not dict or type(given) is not dict:  # the body of a job
            return given
        names = {name for path in changes.keys() - volatile for name in path}
        stable = {name: each for name, each in fields.items() if name not in names}
        stable |= {name: given[name] for name in names & given.keys()}
        return stable if self._changes(stable).keys() <= volatile else given

    def _changes(self, fields: Any) -> dict[Any, Difference]:
        """Return how these fields would be read unlike the instance, by top-level path."""
        try:
            found = self._differences(self._instance, self._read(fields))
        except INVALID:
            found = [Difference((), Cause.VALIDATION)]
        return {each.path[:1]: each for each in found}

    def _losses(self, value: Any) -> list[Difference]:
        """Return the parts of a value that the instance lacks."""
        found = self._differences(value, self._instance)
        return [each for each in found if each.cause is not Cause.VALIDATION]

    def _dropped(self, fields: Any) -> Iterator[Difference]:
        """Yield the fields that a hint allows, but that the instance lacks.

        They belong to another member of a union, or are extra items, which msgspec drops.
        """
        for each in self._losses(fields):
            if each.cause is Cause.UNDECLARED and len(each.path) > 1:
                parent = self._binding.root.at(".".join(map(str, each.path[:-1])))
                if len(set(parent.classes)) > 1 or any(map(is_typed_dict, parent.classes)):
                    yield each

    def _differences(self, value: Any, instance: Any) -> list[Difference]:
        return _ordinary(self._binding, differences(self._binding.root, value, instance))

    def _read(self, fields: Any) -> Any:
        return self._binding._read_back(self._id, self._version, copied(fields))  # it may modify


def require_wanted(binding: Binding[Any], fields: Any, old: Mapping[str, Any]) -> None:
    """Raise LossError if an update adds or changes an undeclared or excluded field."""
    require_stored(_ordinary(binding, unwanted(binding.root, _changed(fields, old))), old)


def _changed(fields: Mapping[str, Any], old: Mapping[str, Any]) -> dict[str, Any]:
    return {n: each for n, each in fields.items() if not values_equal(each, old.get(n, MISSING))}


def _ordinary(binding: Binding[Any], found: Iterable[Difference]) -> list[Difference]:
    """Leave out the id, version and revision fields, which reads set."""
    specials = {(name,) for each in binding.specials for name in each.aliases}
    return [each for each in found if each.path[:1] not in specials]
