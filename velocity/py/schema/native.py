"""Finds and converts the fields of a model that are stored as native values."""

from collections.abc import Callable, Hashable
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import partial
from itertools import chain, repeat
from typing import Any

from velocity._core.instances import ROOT, Keep
from velocity.py.schema.durations import duration_of
from velocity.py.schema.hints import key_of
from velocity.py.schema.places import Place
from velocity.py.schema.stored import NATIVE
from velocity.py.schema.type_paths import ANY_FIELD

Convert = Callable[[Any], Any]

_KINDS = {Decimal: "decimal", date: "date", datetime: "naive_time|time", timedelta: "duration"}


def native_paths(root: Place) -> dict[str, str]:
    """Return the kind of each stored path that `migrate_types` converts for a model.

    type_paths.py describes the result.
    """
    paths = _Paths()
    paths.add(root, "")
    if root.element is not root:  # a RootModel of a list
        paths.add(root, ROOT)
    return paths.kinds


class _Paths:
    """Describes types that contain each other once, because the paths through them are too many.

    Any other type is repeated, so that an error or an additional type concerns only its own path.
    """

    def __init__(self) -> None:
        self.kinds: dict[str, str] = {}
        self._described: dict[Hashable, tuple[int, str]] = {}  # the position here, and the path
        self._scalars: list[tuple[str, str]] = []  # the kinds of the paths that have an `@`

    def add(self, place: Place, path: str) -> int:
        """Return the first position in `_described` that the place leads back to."""
        first = own = len(self._described)
        if not any(map(_was_text, place.reachable)):
            return first
        place, outer_scalars = place.innermost, len(self._scalars)
        key, kind = frozenset(map(key_of, place.hints)), _kind_of(place)
        if key in self._described:
            first, other = self._described[key]
            self.kinds[path] = f"@{other}"
            self._scalars += [(path, kind)] if kind else []
            return first
        self._described[key] = own, path
        if kind:
            self.kinds[path or ROOT] = kind
        positions = {str(position): each for position, each in enumerate(place.positions)}
        for name, inner in {**place.fields, **positions, ANY_FIELD: place.values}.items():
            first = min(first, self.add(inner, f"{path}.{name}" if path else name))
        if first == own:
            self._end_recursion(path, own, outer_scalars)
        return first

    def _end_recursion(self, path: str, described: int, scalars: int) -> None:
        """Forget the types from a path on. An `@` gets its kind on a path that is a loop longer."""
        while len(self._described) > described:
            self._described.popitem()
        while len(self._scalars) > scalars:
            inner, kind = self._scalars.pop()
            loop = next(each for each, other in self.kinds.items() if other == f"@{path}")
            self.kinds[f"{loop}.{inner.removeprefix(path).lstrip('.')}"] = kind


def _kind_of(place: Place) -> str:
    has_kind = _was_text(place) and not place.positions
    return "|".join(_KINDS[kind] for kind in place.native) if has_kind else ""


def _was_text(place: Place) -> bool:
    """In a union with str, a stored string is read as a string, and must remain one."""
    return bool(place.native) and str not in place.classes


def before_write(root: Place) -> Convert | None:
    """Return a function that gives each native field of a stored form its declared type.

    Nothing validates the attributes of a dataclass, or the defaults of a pydantic model, so a
    `Decimal` field may hold 0 or "19.90".
    """

    def convert_at(place: Place) -> Convert | None:
        return partial(_declared, place) if place.native else None

    return _converter(root, convert_at, {})


def after_read(root: Place) -> Convert | None:
    """Return a function that converts the seconds in a stored form to timedeltas."""

    def convert_at(place: Place) -> Convert | None:
        return partial(_duration, place) if timedelta in place.native else None

    return _converter(root, convert_at, {})


def _declared(place: Place, value: Any) -> Any:
    made = place.as_native(value)
    if type(made) is float and Decimal in place.native and not place.declares(made):
        raise ValueError(f"a Decimal must be finite, got {made}")
    return NATIVE.encode(made)


def _duration(place: Place, value: Any) -> Any:
    is_seconds = type(value) in (Decimal, int, float) and not place.declares(value)
    return duration_of(value) if is_seconds else value


def _converter(
    place: Place,
    convert_at: Callable[[Place], Convert | None],
    known: dict[Hashable, Convert | None],
) -> Convert | None:
    """Return a function that visits only the places that have a conversion, if there are any.

    `known` has the functions of the visited models, and of the containers around this place.
    """
    place = place.innermost
    key = *map(key_of, place.hints), place.in_pydantic, place.native
    if key in known:
        return known[key]
    if not any(map(convert_at, place.reachable)):
        return known.setdefault(key, None) if place.names else None

    def convert(value: Any) -> Any:
        if type(value) is list:
            steps = chain(positions, repeat(None if positions else convert))
            return [step(each) if step else each for step, each in zip(steps, value, strict=False)]
        if type(value) is not dict:
            return value if own is None or value is None else own(value)
        made = {name: values(each) for name, each in value.items()} if values else value.copy()
        for name, inner in fields:
            if name in value:
                made[name] = inner(value[name])
        return made

    known[key] = convert
    below = partial(_converter, convert_at=convert_at, known=known)
    own, values, positions = convert_at(place), below(place.values), [*map(below, place.positions)]
    fields = [(name, inner) for name, each in place.fields.items() if (inner := below(each))]
    if not place.names:  # the items of another such container may have a serializer
        del known[key]
    return Keep(place.native[0], convert) if place.native else convert
