"""The rule of typed writes: store the validated instance, and report what would not read back."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from velocity._core.document import Document
from velocity._core.instances import INVALID
from velocity._core.usage import warn_application
from velocity.py.schema.differences import Cause, Difference, differences, warn_of_ignored_field
from velocity.py.schema.retained import Retainer
from velocity.py.values.equality import copied, values_equal

if TYPE_CHECKING:
    from velocity.py.schema.binding import Binding

ReadStored = Callable[[str], Document | None]

_MISSING = object()


@dataclass
class Declarations:
    """The top-level fields that a collection's schema and indexes declare.

    Attributes:
        names: These are stored even if they are the id field, or the model lacks them.
        defaults: Those of the schema, which take precedence over the model's.
        allowed: The fields of a strict schema. None means any.
    """

    names: set[str] = field(default_factory=set)
    defaults: dict[str, Any] = field(default_factory=dict)
    allowed: frozenset[str] | None = None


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

        Undeclared fields are left out, unless the document that `read_stored` returns has them.
        """
        found = self._differences(value, self._instance)
        lost = [each for each in found if each.cause is not Cause.VALIDATION]
        stored: Mapping[str, Any] = {}
        if read_stored and any(each.cause is Cause.UNDECLARED for each in lost):
            stored = {} if (old := read_stored(self._id)) is None else old.to_dict()
        present = dict.fromkeys(self._declared.names) | dict(stored)
        fields = self._fields(present, self._binding.is_instance(value), {})
        for each in lost:
            kept = _at(fields, each.path) if each.cause is Cause.UNDECLARED else _MISSING
            if kept is _MISSING:
                each.warn()
            elif each.path[0] not in self._declared.names:
                if not values_equal(kept, _at(stored, each.path)):
                    warn_of_ignored_field(each.field, each.read)
        return fields

    def of_document(self) -> Any:
        """Return the fields to store for a new document. It keeps its undeclared fields."""
        return self._fields(self._given, False, {})

    def of_update(self, old: Mapping[str, Any], is_validated: bool) -> dict[str, Any]:
        """Like `of_document`, for the result of an update. It adds no None for a missing field.

        Args:
            old: The fields before the update.
            is_validated: Whether the new values come from an instance of the model.
        """
        fields = self._fields(self._given, is_validated, old).items()
        return {name: each for name, each in fields if each is not None or name in self._given}

    def _fields(self, present: Any, is_validated: bool, old: Mapping[str, Any]) -> Any:
        """Return the stored form of the instance, as far as it reads back equal."""
        binding, given = self._binding, self._given
        try:
            dumped = binding._stored(self._id, self._instance, self._declared.names)
        except Exception as error:  # a property or a serializer may raise anything
            warn_application(
                f"the fields are stored as they were given, without the defaults and results of "
                f"{binding.model.__name__}, because serializing it raised {error!r:.200}"
            )
            return given
        fields = Retainer(binding.root.has_unstored).merge(binding.root, dumped, given, present)
        if type(fields) is not dict or type(given) is not dict:  # the body of a job
            return given if self._changes(fields) else fields
        fields = self._restricted(fields)
        if values_equal(fields, given) or not self._changes(fields):
            return fields
        return self._stable_part(fields, is_validated, old)

    def _restricted(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Leave out what a strict schema would reject, and keep the special fields as given."""
        allowed, given = self._declared.allowed, self._given
        specials = {each.stored for each in self._binding.specials}
        return {
            name: given[name] if name in specials else each
            for name, each in fields.items()
            if name in given or (name not in specials and (allowed is None or name in allowed))
        }

    def _stable_part(
        self, fields: dict[str, Any], is_validated: bool, old: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Take each of the fields that does not make the given ones read back differently."""
        stable: dict[str, Any] = self._given
        changes = self._changes(stable)
        for name in {**fields, **stable}:
            if values_equal(fields.get(name, _MISSING), stable.get(name, _MISSING)):
                continue
            trial = {**stable, name: fields.get(name, _MISSING)}
            trial = {key: each for key, each in trial.items() if each is not _MISSING}
            found = self._changes(trial)
            if found.keys() <= changes.keys():
                stable, changes = trial, found
            elif name in stable and not values_equal(stable[name], old.get(name, _MISSING)):
                change = next(each for key, each in found.items() if key not in changes)
                self._report(change if change.path else change._replace(path=(name,)), is_validated)
        for each in changes.values():
            warn_application(
                f"{each.field!r:.80} reads back as another value each time, so queries do not "
                "agree with reads. Set it before the write, and not in a validator"
            )
        return stable

    def _report(self, change: Difference, is_validated: bool) -> None:
        """A value that has already been validated is changed by every read and write."""
        if not is_validated:
            Difference(change.path, Cause.VALIDATION).warn()
        elif change.cause is Cause.VALIDATION:
            raise ValueError(
                f"{change.field!r:.80} would read back as another value, because its validation "
                "changes its own result. Convert the value before you build the instance"
            )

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


def _at(value: Any, path: tuple[Any, ...]) -> Any:
    for name in path:
        try:
            value = value[name]
        except (LookupError, TypeError):
            return _MISSING
    return value
