"""The rule of typed writes: store the validated instance, and report what would not read back."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.instances import INVALID
from velocity.py.schema.differences import (
    Cause,
    Difference,
    differences,
    value_at,
    warn_of_ignored_field,
)
from velocity.py.schema.retained import Retainer, with_untouched
from velocity.py.values.equality import copied, values_equal

if TYPE_CHECKING:
    from velocity.py.schema.binding import Binding

ReadStored = Callable[[str], Document | None]


@dataclass
class Declarations:
    """The top-level fields that a collection's schema and indexes declare.

    Attributes:
        names: These are stored even if they are the id field, or the model lacks them.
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

    Raises one of INVALID if there is no such instance.
    """

    def __init__(
        self, binding: Binding[Any], declared: Declarations, id: str, given: Any, version: int = 1
    ) -> None:
        self._binding, self._declared = binding, declared
        self._id, self._version = id, version
        self._given = given
        self._instance = self._read(given)

    def of_value(self, value: Any, read_stored: ReadStored | None) -> Any:
        """Return the fields to store for the instance or the dict that was given.

        Undeclared fields are kept, because a handle of a subclass may read them. They cause a
        warning, unless the document that `read_stored` returns has the same values.
        """
        found = self._differences(value, self._instance)
        lost = [each for each in found if each.cause is not Cause.VALIDATION]
        stored: Mapping[str, Any] = {}
        if read_stored and any(each.cause is Cause.UNDECLARED for each in lost):
            stored = {} if (old := read_stored(self._id)) is None else old.to_dict()
        present = dict.fromkeys(self._declared.names) | dict(stored)
        fields = self._retaining(self._dumped(), present)
        fields = self._stable(fields, self._binding.is_instance(value), {})
        for each in lost:
            if not each.is_stored_in(fields):
                each.warn()
            elif each.path[0] not in self._declared.names:
                if not values_equal(value_at(fields, each.path), value_at(stored, each.path)):
                    warn_of_ignored_field(each.field, each.read)
        return fields

    def of_document(self) -> Any:
        """Return the fields to store for a new document. It keeps its undeclared fields."""
        return self._stable(self._retaining(self._dumped(), self._given, adds_none=True), False, {})

    def of_update(self, old: Mapping[str, Any] | None, is_validated: bool) -> Any:
        """Return the fields to store for the result of an update. It keeps its undeclared fields.

        Args:
            old: The fields before the update. Those that it does not affect stay as they are.
                None stores the validated values of all fields.
            is_validated: Whether the new values come from an instance of the model.
        """
        given, root = self._given, self._binding.root
        validated = self._dumped()
        if old is not None and not values_equal(validated, given):
            old_validated = None
            with suppress(*INVALID):  # the update repairs the document
                before = ValidatedWrite(self._binding, self._declared, self._id, old, self._version)
                old_validated = before._dumped()
            if old_validated is not None:
                validated = with_untouched(root, validated, given, old, old_validated)
        return self._stable(self._retaining(validated, given), is_validated, old or {})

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

    def _stable(self, fields: Any, is_validated: bool, old: Mapping[str, Any]) -> Any:
        """Return the fields, with the given values for those that would not read back equal."""
        given = self._given
        if values_equal(fields, given) or not (changes := self._changes(fields)):
            return fields
        volatile = changes.keys() & self._changes(given).keys()
        for path in volatile:
            if changes[path].cause is Cause.VALIDATION:
                raise ValueError(
                    f"{changes[path].field!r:.80} would read back as another value each time. Set "
                    "it before the write, and not in a validator"
                )
        unstable = [each for path, each in changes.items() if path not in volatile]
        for each in unstable:
            if not values_equal(value_at(given, each.path[:1]), value_at(old, each.path[:1])):
                self._report(each, is_validated)
        if type(fields) is not dict or type(given) is not dict:  # the body of a job
            return given
        names = {name for each in unstable for name in each.path[:1]}
        stable = {name: each for name, each in fields.items() if name not in names}
        stable |= {name: given[name] for name in names & given.keys()}
        return stable if self._changes(stable).keys() <= volatile else given

    def _report(self, change: Difference, is_validated: bool) -> None:
        """The given value is kept in place of one that a serializer would mask or round."""
        if change.cause is Cause.VALIDATION:
            raise ValueError(
                f"{change.field!r:.80} would read back as another value, because its validation "
                "changes its own result. Convert the value before the write, and not in a validator"
            )
        if not is_validated:
            Difference(change.path, Cause.VALIDATION).warn()

    def _changes(self, fields: Any) -> dict[Any, Difference]:
        """Return how these fields would be read unlike the instance, by top-level path."""
        try:
            found = self._differences(self._instance, self._read(fields))
        except INVALID:
            found = [Difference((), Cause.VALIDATION)]
        return {each.path[:1]: each for each in found}

    def _differences(self, value: Any, instance: Any) -> list[Difference]:
        specials = {(name,) for each in self._binding.specials for name in each.aliases}
        found = differences(self._binding.root, value, instance)
        return [each for each in found if each.path[:1] not in specials]

    def _read(self, fields: Any) -> Any:
        return self._binding._read_back(self._id, self._version, copied(fields))  # it may modify
