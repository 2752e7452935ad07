"""The places of values that a pipeline builds from those of a model."""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

from velocity.py.schema.places import LISTS, Place
from velocity.py.schema.stored import Form


class Shaped(Place):
    """The objects of a place, with some fields added or replaced."""

    def __init__(self, base: Place, members: Mapping[str, Place]) -> None:
        super().__init__([], base.form)
        if isinstance(base, Shaped):
            members, base = {**base.members, **members}, base.base
        self.base: Place = base
        self.members: Mapping[str, Place] = members

    def child(self, name: Any) -> tuple[Any, Place]:
        if name in self.members:
            return name, self.members[name]
        if str(name).isdigit():  # a position in a list of these objects, or a key
            return name, Shaped(self.base.child(name)[1], self.members)
        name, place = self.base.child(name)
        return name, self.members.get(name, place)

    @cached_property
    def as_text(self) -> frozenset[type]:
        return self.base.as_text.union(*(each.as_text for each in self.members.values()))


class Emptied(Place):
    """The objects of a place without their fields. Only the aliases of these remain."""

    def __init__(self, base: Place) -> None:
        super().__init__([], base.form)
        self._base = base

    def child(self, name: Any) -> tuple[Any, Place]:
        name, place = self._base.child(name)
        return name, Emptied(place)


class _Opaque(Place):
    """Values of unknown structure. Each of their parts may be of a class that is stored as text."""

    def __init__(self, kinds: frozenset[type], form: Form) -> None:
        super().__init__([*kinds, str], form)
        self.as_text = kinds

    def child(self, name: Any) -> tuple[Any, Place]:
        return name, self


def with_member(place: Place, path: str, member: Place) -> Place:
    """Return the place of objects after an assignment to a dotted path."""
    first, _, rest = path.partition(".")
    return Shaped(place, {first: with_member(place.at(first), rest, member) if rest else member})


def rearranged(places: Iterable[Place], form: Form) -> Place:
    """Return the place of a value that is built in any way from the values of these places."""
    kinds = frozenset[type]().union(*(each.as_text for each in places))
    return _Opaque(kinds, form) if kinds else Place([], form)


def one_of(places: Sequence[Place], form: Form) -> Place:
    """Return the place of a value that comes from one of these places, or of a list of such."""
    found = {each for each in places if each.as_text} or {each for each in places if each.classes}
    return found.pop() if len(found) == 1 else rearranged(found, form)


def place_of(constant: Any, form: Form) -> Place:
    """Return the place of a constant."""
    if isinstance(constant, (Mapping, *LISTS)):
        items = constant.values() if isinstance(constant, Mapping) else constant
        return rearranged([place_of(each, form) for each in items], form)
    place = Place([type(constant)], form)
    return place if place.as_text else Place([], form)
