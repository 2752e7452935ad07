"""Rejects a write that would lose a value, or store one that the model does not ask for."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from typing import Any

from velocity.py.schema.coercion import REJECTED
from velocity.py.schema.differences import Cause, Difference, Path, attributes_by_name
from velocity.py.schema.places import Place
from velocity.py.schema.stored import NATIVE, codec_of, is_pydantic
from velocity.py.values.equality import values_equal

_MESSAGES = {
    Cause.VALIDATION: (
        "{field} would read back as another value, because its validation changes its own result. "
        "Convert the value before the write, and not in a validator"
    ),
    Cause.UNDECLARED: (
        "{read} does not declare the field {field}. Remove or declare the field, declare a union "
        "with the class that has it, or write it through `untyped`"
    ),
    Cause.EXCLUDED: (
        "the value of {field} cannot be stored, because the field has exclude=True. Remove that "
        "setting to store it, or use a private attribute for a value that is not stored"
    ),
    Cause.SERIALIZER: (
        "a serializer changes {field}, so it would read back as another value. Mask or format "
        "values in a separate response model, and round them in a validator"
    ),
    Cause.STORED_FORM: (
        "the {written} in {field} would read back as a {read}. Declare one type for the field, "
        "or a union whose members differ in a Literal field"
    ),
}


class LossError(ValueError):
    """A difference that rejects a write. The message has no values, because they may be secret."""

    def __init__(self, loss: Difference) -> None:
        field = f"{loss.field!r:.80}" if loss.path else "the value"
        names = {"written": type(loss.value).__name__, "read": loss.read.__name__}
        super().__init__(_MESSAGES[loss.cause].format(field=field, **names))


def require_stored(losses: Iterable[Difference], stored: Any) -> None:
    """Raise LossError, unless the stored fields already have each of these values."""
    for each in losses:
        value = NATIVE.encode(each.value)
        found = () if each.cause is Cause.STORED_FORM else _values_at(stored, each.path)
        if not any(values_equal(value, old) for old in found):
            raise LossError(each)


def _values_at(value: Any, path: Path) -> Iterator[Any]:
    """A position stands for all elements of its list, because a write may move them."""
    if not path:
        yield value
    elif type(value) is dict and path[0] in value:
        yield from _values_at(value[path[0]], path[1:])
    elif type(value) is list and type(path[0]) is int:
        for each in value[path[0] :] + value[: path[0]]:
            yield from _values_at(each, path[1:])


def unwanted(place: Place, stored: Any, path: Path = ()) -> Iterator[Difference]:
    """Yield the undeclared and the excluded fields that a stored form has, at any depth."""
    if type(stored) is list and place.has_models:
        for position, each in enumerate(stored):
            yield from unwanted(place.child(str(position))[1], each, (*path, position))
    elif type(stored) is dict and place.has_models:
        for name in sorted(stored.keys() - _leaves(place), key=str):
            (own, inner), value = place.child(name), stored[name]
            if is_undeclared(place, name):
                yield Difference((*path, name), Cause.UNDECLARED, value, place.classes[0])
            elif own not in place.excluded:
                yield from unwanted(inner, value, (*path, name))
            elif any(is_excluded(kind, name, value) for kind in place.classes):
                yield Difference((*path, name), Cause.EXCLUDED, value)


@lru_cache(maxsize=4096)
def _leaves(place: Place) -> set[str]:
    """Return the names of the fields that cannot be or have an unwanted one."""
    codecs = map(codec_of, filter(is_pydantic, place.classes))
    serialized = {name for codec in codecs for name in codec.serialized}  # they have any form
    return {
        name
        for name, own in place.names.items()
        if own not in place.excluded and (name in serialized or not place.child(name)[1].has_models)
    }


def is_undeclared(place: Place, name: Any) -> bool:
    """Whether the models at a place neither have a field of this name, nor allow other fields."""
    if name in place.names or any(name in (attributes_by_name(k) or ()) for k in place.classes):
        return False
    # The empty name stands for all undeclared ones, of which some could be taken for a path.
    return place.ignores(name) or bool(place.names and place.find_undeclared(""))


def is_excluded(model: type, name: str, value: Any) -> bool:
    """Whether a field has `exclude=True`, and a value other than its default."""
    attribute = (attributes_by_name(model) or {}).get(name) if is_pydantic(model) else None
    if attribute is None or not (field := codec_of(model).fields[attribute]).exclude:
        return False
    with suppress(*REJECTED):  # a factory may need the other fields
        default = field.get_default(call_default_factory=True)
        return bool(value != default and value != NATIVE.encode(default))
    return True


def reads_unwanted(root: Place) -> bool:
    """Whether reads return such fields, so that a value that reads back equal may have some."""
    return any(
        place.excluded or (place.names and any(issubclass(kind, dict) for kind in place.classes))
        for place in root.reachable
    )
