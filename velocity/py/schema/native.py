"""Finds and converts the fields of a model that are stored as native values."""

from collections.abc import Callable, Hashable, Iterator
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
    return dict(_paths(root, "", []))


def _paths(place: Place, path: str, outer: list[tuple[Any, str]]) -> Iterator[tuple[str, str]]:
    if not any(map(_was_text, place.reachable)):
        return
    place = place.innermost
    for hints, ancestor in outer:
        if hints == place.hints:
            yield path, f"@{ancestor}"
            return
    if _was_text(place) and not place.positions:
        yield path or ROOT, "|".join(_KINDS[kind] for kind in place.native)
    positions = {str(position): each for position, each in enumerate(place.positions)}
    for name, inner in {**place.fields, **positions, ANY_FIELD: place.values}.items():
        yield from _paths(inner, f"{path}.{name}" if path else name, [*outer, (place.hints, path)])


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

    return _converter(root, convert_at, {}, [])


def after_read(root: Place) -> Convert | None:
    """Return a function that converts the seconds in a stored form to timedeltas."""

    def convert_at(place: Place) -> Convert | None:
        return partial(_duration, place) if timedelta in place.native else None

    return _converter(root, convert_at, {}, [])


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
    models: dict[Hashable, Convert | None],
    known: list[tuple[Any, Convert]],
) -> Convert | None:
    """Return a function that visits only the places that have a conversion, if there are any.

    `models` has the function of each model that was visited, and `known` those of the ancestors.
    """
    place = place.innermost
    key = *map(key_of, place.hints), place.in_pydantic, place.native
    if key in models:
        return models[key]
    if not any(map(convert_at, place.reachable)):
        return models.setdefault(key, None) if place.names else None
    for hints, ancestor in known:
        if hints == place.hints:
            return ancestor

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

    if place.names:
        models[key] = convert
    known = [*known, (place.hints, convert)]
    below = partial(_converter, convert_at=convert_at, models=models, known=known)
    own, values, positions = convert_at(place), below(place.values), [*map(below, place.positions)]
    fields = [(name, inner) for name, each in place.fields.items() if (inner := below(each))]
    return Keep(place.native[0], convert) if place.native else convert
