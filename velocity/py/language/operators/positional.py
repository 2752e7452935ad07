"""The positional update operators: $, $[] and $[name].

`$` is the position that the query matched, `$[]` is every position, and `$[name]` is each position
whose element matches the filter of that name in `array_filters`.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.filter import Filter
from velocity._core.suggestions import similar
from velocity.py.language.operators.matched import Matched
from velocity.py.language.operators.paths import ABSENT, POSITIONAL, Fields, child, kind_of

MATCHED = "$"


def is_positional(part: str) -> bool:
    return part[0] == "$" and POSITIONAL.fullmatch(part) is not None


def name_in(part: str) -> str | None:
    """Return the name in $[name], or None for any other component."""
    found = POSITIONAL.fullmatch(part)
    return None if found is None else found[2]


def read_array_filters(array_filters: Any) -> dict[str, Filter]:
    """Compile the array filters, keyed by the name that their paths start with."""
    if array_filters is None:
        return {}
    if not isinstance(array_filters, (list, tuple)):
        raise QueryError(f"array_filters must be a list of filters, got {kind_of(array_filters)}")
    known: dict[str, Filter] = {}
    for at, spec in enumerate(array_filters):
        try:
            name = _name_of(spec)
            if name in known:
                raise QueryError(f"duplicate filter for the identifier {name!r}")
            known[name] = Filter(spec)
        except QueryError as error:
            raise QueryError.from_error(error, f"array_filters[{at}]: ") from None
    return known


def _name_of(spec: Any) -> str:
    names = set(_names(spec)) if isinstance(spec, Mapping) else set()
    if len(names) != 1:
        raise QueryError(
            f"expected a filter whose paths all start with the same identifier, got {spec!r:.80}"
        )
    [name] = names
    if name_in(f"$[{name}]") is None:
        raise QueryError(
            "an identifier must start with a lowercase letter and contain only letters "
            f"and digits, got {name!r}"
        )
    return name


def _names(spec: Mapping[str, Any]) -> Iterator[str]:
    for path, condition in spec.items():
        if path in ("$and", "$or", "$nor") and isinstance(condition, (list, tuple)):
            for each in condition:
                yield from _names(each) if isinstance(each, Mapping) else ()
        else:
            yield str(path).partition(".")[0]


def check_names(paths: Sequence[list[str]], known: Mapping[str, Filter]) -> None:
    """Reject names without a filter, and filters that no path uses."""
    used = {name for parts in paths for part in parts if (name := name_in(part)) is not None}
    for name in used - known.keys():
        raise QueryError(
            f"array_filters has no filter for $[{name}]", suggestions=similar(name, known)
        )
    for name in known.keys() - used:
        raise QueryError(f"array_filters has a filter for $[{name}], which the update does not use")


def expanded(
    root: Fields,
    parts: list[str],
    known: Mapping[str, Filter],
    matched: Matched | None,
    start: int = 0,
) -> Iterator[list[str]]:
    """Yield the concrete paths that a path with positional operators expands to in a document."""
    container: Any = root
    for at, part in enumerate(parts):
        if at >= start and is_positional(part):
            for position in _positions(container, root, parts, at, known, matched):
                concrete = [*parts[:at], str(position), *parts[at + 1 :]]
                yield from expanded(root, concrete, known, matched, at + 1)
            return
        container = child(container, part)
    yield parts


def _positions(
    items: Any,
    root: Fields,
    parts: list[str],
    at: int,
    known: Mapping[str, Filter],
    matched: Matched | None,
) -> Iterator[int]:
    part = parts[at]
    if part != MATCHED and not isinstance(items, list):
        what = "a missing value" if items is ABSENT else kind_of(items)
        raise QueryError(f"{part} requires a list, got {what}")
    if part == MATCHED:
        position = None if matched is None else matched.position(root, parts[:at])
        if position is None:
            raise QueryError(
                "cannot resolve the positional $: the filter did not match a list element"
            )
        yield position
        return
    name = name_in(part)
    for position, item in enumerate(items):
        if name is None or known[name].matches({name: item}):
            yield position
