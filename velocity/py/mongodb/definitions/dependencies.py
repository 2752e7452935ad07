"""The fields on which the entries of an index depend."""

from collections.abc import Iterable, Mapping
from itertools import takewhile
from typing import Any

from velocity.py.language.arguments import BRANCHES
from velocity.py.mongodb.layout import Stored, encode_name
from velocity.py.records.index_info import IndexDefinition


def paths_of(index: IndexDefinition) -> list[list[str]] | None:
    """Return the paths of an index and of its filter, or None if they may be any."""
    paths = [*(path for path, _ in index.fields), *_paths(index.where or {})]
    if any(path.startswith("$") for path in paths):
        return None
    return [before_position(path.split(".")) for path in paths]


def before_position(parts: list[str]) -> list[str]:
    """Return the components of a path before the first that may index a list."""
    return [parts[0], *takewhile(lambda part: not part.isdigit(), parts[1:])]


def names_of(index: IndexDefinition) -> set[str] | None:
    """Like `paths_of`, but return the top-level fields."""
    paths = paths_of(index)
    return None if paths is None else {parts[0] for parts in paths}


def depends_on(index: IndexDefinition, names: Iterable[str]) -> bool:
    its = names_of(index)
    return any(its is None or name in its for name in names)


def projection_for(indexes: Iterable[IndexDefinition], names: Iterable[str] = ()) -> Stored | None:
    """Return the projection of a record to the fields of indexes and to others. None keeps all."""
    needed = set(names)
    for its in map(names_of, indexes):
        if its is None:
            return None
        needed |= its
    return dict.fromkeys(["_v", *map(encode_name, needed)], 1)


def _paths(filter: Mapping[str, Any]) -> Iterable[str]:
    for name, condition in filter.items():
        if name in BRANCHES:
            yield from (path for branch in condition for path in _paths(branch))
        else:
            yield name
