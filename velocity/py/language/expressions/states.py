"""Accumulator states, which aggregate values that are added one at a time."""

from operator import itemgetter
from typing import Any, Protocol

from velocity.py.language.expressions.lists import checked_list
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    fail,
    is_nullish,
    kind_of,
    value_key,
)
from velocity.py.values.sorting import in_order


class State(Protocol):
    def add(self, value: Any) -> None: ...
    def result(self) -> Any: ...


class Smallest:
    """The minimum. Null and missing values are skipped."""

    __slots__ = ("_key", "_value")

    def __init__(self) -> None:
        self._key: bytes | None = None
        self._value: Any = None

    def _better(self, key: bytes, best: bytes) -> bool:
        return key < best

    def add(self, value: Any) -> None:
        if value is None or value is MISSING:
            return
        key = value_key(value)
        if self._key is None or self._better(key, self._key):
            self._key, self._value = key, value

    def result(self) -> Any:
        return self._value


class Largest(Smallest):
    __slots__ = ()

    def _better(self, key: bytes, best: bytes) -> bool:
        return key > best


class First:
    __slots__ = ("_value",)

    def __init__(self) -> None:
        self._value: Any = None  # a 1-tuple once a value has been added

    def add(self, value: Any) -> None:
        if self._value is None:
            self._value = (value,)

    def result(self) -> Any:
        return None if self._value is None or self._value[0] is MISSING else self._value[0]


class Last(First):
    __slots__ = ()

    def add(self, value: Any) -> None:
        self._value = (value,)


class Push:
    __slots__ = ("_values",)

    def __init__(self) -> None:
        self._values: list[Any] = []

    def add(self, value: Any) -> None:
        if value is not MISSING:
            self._values.append(value)

    def result(self) -> list[Any]:
        return self._values


class AddToSet(Push):
    """The distinct values, in order of first appearance."""

    __slots__ = ("_seen",)

    def __init__(self) -> None:
        super().__init__()
        self._seen: set[bytes] = set()

    def __contains__(self, value: Any) -> bool:
        return value_key(value) in self._seen

    def add(self, value: Any) -> None:
        key = value_key(value)
        if value is not MISSING and key not in self._seen:
            self._seen.add(key)
            self._values.append(value)


class Merged:
    __slots__ = ("_fields", "_location")

    def __init__(self, location: str) -> None:
        self._location = location
        self._fields: Fields = {}

    def add(self, value: Any) -> None:
        if not is_nullish(value):
            if not isinstance(value, dict):
                fail(self._location, f"expected a dict, got {kind_of(value)}")
            self._fields.update(value)

    def result(self) -> Fields:
        return self._fields


class Flatten:
    """Adds the elements of each list to another state."""

    __slots__ = ("_location", "_state")

    def __init__(self, location: str, state: Push) -> None:
        self._location = location
        self._state = state

    def add(self, value: Any) -> None:
        if value is not MISSING:
            for item in checked_list(self._location, value, "each value"):
                self._state.add(item)

    def result(self) -> list[Any]:
        return self._state.result()


class TopN:
    """The first `count` values in key order, or the last with `reverse`. Ties keep input order.

    Values are added as (key, value) pairs.
    """

    __slots__ = ("_count", "_cutoff", "_found", "_reverse")

    def __init__(self, count: int, reverse: bool = False) -> None:
        self._count = count
        self._reverse = reverse
        self._found: list[tuple[Any, Any]] = []
        self._cutoff: Any = None  # the worst key that was kept when others were dropped

    def add(self, value: Any) -> None:
        if self._cutoff is not None and (value[0] < self._cutoff) is self._reverse:
            return
        self._found.append(value)
        if len(self._found) > 2 * self._count + 1:
            self._found = self._best()
            self._cutoff = self._found[0 if self._reverse else -1][0]

    def _best(self) -> list[tuple[Any, Any]]:
        ordered = in_order(self._found, itemgetter(0))
        return ordered[-self._count :] if self._reverse else ordered[: self._count]

    def result(self) -> list[Any]:
        return [value for _, value in self._best()]


class Only:
    """Unwraps the single-element list that another state returns."""

    __slots__ = ("_state",)

    def __init__(self, state: State) -> None:
        self._state = state

    def add(self, value: Any) -> None:
        self._state.add(value)

    def result(self) -> Any:
        found = self._state.result()
        return found[0] if found else None


class Extremes(TopN):
    __slots__ = ("_descending",)

    def __init__(self, count: int, descending: bool) -> None:
        super().__init__(count, descending)
        self._descending = descending

    def add(self, value: Any) -> None:
        if not is_nullish(value):
            super().add((value_key(value), value))

    def result(self) -> list[Any]:
        found = super().result()
        return found[::-1] if self._descending else found
