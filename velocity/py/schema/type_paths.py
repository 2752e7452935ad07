"""The argument of `migrate_types`, as a graph of fields.

It maps paths to types. A path passes through lists, and `*` stands for every field of an object. A
type is a key of CONVERTERS, or several with `|` between them. For a recursive model it is `@` and
the path of another object, whose types then apply again.
"""

from collections.abc import Callable, Mapping
from typing import Any

from velocity._core.errors import SchemaError
from velocity._core.suggestions import similar
from velocity.py.values import parsing

ANY_FIELD = "*"
CONVERTERS: dict[str, Callable[[object], Any]] = {
    "decimal": parsing.as_decimal,
    "date": parsing.as_date,
    "naive_time": parsing.as_naive_time,
    "time": parsing.as_aware_time,
    "duration": parsing.as_seconds,
}


class Node:
    """A field: its possible new types, and the fields in it that have some."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.types: list[str] = []
        self.children: dict[str, Node] = {}

    def child(self, name: str) -> Node | None:
        return self.children.get(name) or self.children.get(ANY_FIELD)

    def find(self, path: str) -> Node | None:
        """Return the field at the path of a filter, which may have list positions."""
        node = self
        for name in path.split("."):
            child = node.child(name)
            if child is None and not name.isdigit():
                return None
            node = child or node
        return node

    def converted(self, value: Any) -> Any:
        """Return a value with the new types, or itself if it has them. Raises ValueError."""
        if type(value) is list:
            items = [
                self.children.get(str(position), self).converted(item)
                for position, item in enumerate(value)
            ]
            return value if all(new is old for new, old in zip(items, value)) else items
        if type(value) is dict and self.children:
            changed = {
                name: new
                for name, old in value.items()
                if (child := self.child(name)) and (new := child.converted(old)) is not old
            }
            return value | changed if changed else value
        return value if value is None or not self.types else self._scalar(value)

    def _scalar(self, value: Any) -> Any:
        converters = [CONVERTERS[name] for name in self.types]
        if "date" in self.types and "naive_time" in self.types:
            converters.insert(0, parsing.as_date_or_naive_time)
        for convert in converters:
            try:
                return convert(value)
            except ValueError:
                pass
        expected = " or ".join(self.types)
        raise ValueError(f"field {self.path!r} cannot be converted to {expected}: {value!r:.80}")


def checked_types(types: object) -> dict[str, str]:
    """Validate the argument, and return it with plain strings. Raises SchemaError."""
    if not isinstance(types, Mapping):
        raise SchemaError(
            "types must be a dict of paths and type names, such as {'price': 'decimal'}, got "
            f"{type(types).__name__}"
        )
    paths = [*map(_checked_path, types)]
    objects = {f"@{path[:at]}" for path in paths for at, each in enumerate(path) if each == "."}
    return {path: _checked_type(path, types[path], objects) for path in paths}


def _checked_path(path: object) -> str:
    if not isinstance(path, str) or any(name[:1] in ("", "$") for name in path.split(".")):
        raise SchemaError(f"a path must be field names separated by '.', got {path!r:.80}")
    if path == "_id":
        raise SchemaError("'_id' cannot be converted, because ids are strings")
    return path


def _checked_type(path: str, given: object, objects: set[str]) -> str:
    if isinstance(given, str):
        if given == "@" or given in objects:
            return given
        if all(name in CONVERTERS for name in given.lower().split("|")):
            return given.lower()
    raise SchemaError(
        f"the type of {path!r} must be one of {', '.join(map(repr, CONVERTERS))}, got "
        f"{given!r:.80}",
        suggestions=similar(given, CONVERTERS),
    )


def graph_of(types: Mapping[str, str]) -> Node:
    """Return the node of the whole document."""
    root = Node("")

    def node_at(path: str) -> Node:
        node = root
        for name in filter(None, path.split(".")):
            node = node.children.setdefault(name, Node(f"{node.path}.{name}".lstrip(".")))
        return node

    for path, given in sorted(types.items()):
        if given.startswith("@"):
            node_at(path).children = node_at(given[1:]).children
        else:
            node_at(path).types = given.split("|")
    return root
