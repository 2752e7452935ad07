"""$project and $set, compiled to a tree of paths that is applied to each document.

A path through a list applies to every element that is a dict.
"""

from collections.abc import Callable, Mapping
from typing import Any

from velocity.py.language.aggregate.list_projections import changed_list, first_found, is_slice
from velocity.py.language.aggregate.registry import Context
from velocity.py.language.arguments import has_operators
from velocity.py.language.expressions.registry import Expression, Scope
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_mapping,
    checked_path,
    fail,
)
from velocity.py.values.ordering import is_number

_MANY_FIELDS = "a dict with at least one field"


Transform = Callable[[Any], Any]


class _Node:
    """The projection of one object. Each field name is in at most one of the containers."""

    __slots__ = ("changed", "children", "computed", "computes", "kept")

    def __init__(self) -> None:
        self.changed: dict[str, Transform] = {}  # kept, after $slice or $elemMatch
        self.kept: set[str] = set()  # in an exclusion: removed
        self.computed: dict[str, Expression] = {}
        self.children: dict[str, _Node] = {}
        self.computes = False  # this node or a descendant has computed fields

    def add(
        self,
        location: str,
        path: str,
        definition: Expression | None,
        changed: Transform | None = None,
    ) -> None:
        """Add a path. Without an expression or a transform, it is included or excluded."""
        node = self
        *parents, last = checked_path(location, path)
        for part in parents:
            node.computes |= definition is not None
            if part in node.kept or part in node.computed or part in node.changed:
                fail(location, f"path {path!r} overlaps another path in the projection")
            node = node.children.setdefault(part, _Node())
        node.computes |= definition is not None
        named = (node.kept, node.computed, node.changed, node.children)
        if any(last in names for names in named):
            fail(location, f"path {path!r} overlaps another path in the projection")
        if changed is not None:
            node.changed[last] = changed
        elif definition is None:
            node.kept.add(last)
        else:
            node.computed[last] = definition

    def include(self, fields: Fields) -> Fields:
        result = {}
        for name, value in fields.items():
            if name in self.kept:
                result[name] = value
            elif name in self.children or name in self.changed:
                inner = self._inner(name, value, _Node._include_value)
                if inner is not MISSING:
                    result[name] = inner
        return result

    def _inner(self, name: str, value: Any, within: Callable[[_Node, Any], Any]) -> Any:
        """Return a field's value after its transform or its nested projection, if any."""
        if name in self.changed:
            return self.changed[name](value)
        return within(self.children[name], value) if name in self.children else value

    def _include_value(self, value: Any) -> Any:
        if isinstance(value, dict):
            return self.include(value)
        if isinstance(value, list):
            items = (self._include_value(item) for item in value)
            if self.computes:  # keep every element: `compute` adds fields to each
                return [{} if item is MISSING else item for item in items]
            return [item for item in items if item is not MISSING]
        return MISSING

    def exclude(self, fields: Fields) -> Fields:
        return {
            name: inner
            for name, value in fields.items()
            if name not in self.kept
            and (inner := self._inner(name, value, _Node._exclude_value)) is not MISSING
        }

    def _exclude_value(self, value: Any) -> Any:
        if isinstance(value, dict):
            return self.exclude(value)
        if isinstance(value, list):
            return [self._exclude_value(item) for item in value]
        return value

    def compute(self, fields: Fields, document: Fields, scope: Scope) -> Fields:
        """Return `fields` plus the computed fields. Expressions are evaluated on `document`."""
        result = dict(fields)
        for name, expression in self.computed.items():
            value = expression(document, scope)
            if value is MISSING:
                result.pop(name, None)
            else:
                result[name] = value
        for name, child in self.children.items():
            if child.computes:
                result[name] = child._compute_value(result.get(name), document, scope)
        return result

    def _compute_value(self, value: Any, document: Fields, scope: Scope) -> Any:
        if isinstance(value, list):
            return [self._compute_value(item, document, scope) for item in value]
        return self.compute(value if isinstance(value, dict) else {}, document, scope)


def flattened(location: str, spec: Mapping[str, Any], prefix: str = "") -> list[tuple[str, Any]]:
    """Return (dotted path, value) pairs. Nested objects without operators are flattened."""
    pairs: list[tuple[str, Any]] = []
    for name, definition in checked_mapping(location, spec, _MANY_FIELDS).items():
        path = prefix + name
        if isinstance(definition, Mapping) and definition and not has_operators(definition):
            pairs += flattened(location, definition, f"{path}.")
        else:
            pairs.append((path, definition))
    return pairs


def compile_add_fields(context: Context, spec: Any) -> Callable[[Fields], Fields]:
    location, scope = context.location, context.scope
    pairs = flattened(location, spec)
    root = _Node()
    for path, definition in pairs:
        root.add(location, path, context.at(path).expression(definition))
    return lambda document: root.compute(document, document, scope)


def is_flag(definition: Any) -> bool:
    """Whether a projection value is an include or exclude flag rather than an expression."""
    return isinstance(definition, bool) or is_number(definition)


def compile_project(context: Context, spec: Any) -> Callable[[Fields], Fields]:
    location, scope = context.location, context.scope
    pairs = flattened(location, spec)
    if not pairs:
        fail(location, f"expected {_MANY_FIELDS}")
    for path, definition in pairs:
        if definition == {}:
            fail(location, f"an empty dict is not a valid projection for {path!r}")
    before, pairs = first_found(context, pairs)
    changes = {path: changed_list(context.at(path), definition) for path, definition in pairs}
    others = [(path, definition) for path, definition in pairs if path != "_id"]
    excludes = excludes_fields(pairs)
    root = _Node()
    _add_id(context, root, pairs, excludes)
    for path, definition in others:
        change = changes[path]
        if change is not None:
            root.add(location, path, None, change)
        elif not is_flag(definition):
            root.add(location, path, context.at(path).expression(definition))
        elif bool(definition) is excludes:
            fail(
                location,
                f"cannot mix included and excluded fields (except _id) at {path!r}",
            )
        else:
            root.add(location, path, None)
    project = root.exclude if excludes else root.include
    if root.computes:
        found = before or dict
        return lambda document: _id_first(root.compute(project(found(document)), document, scope))
    if before is None:
        return project
    return lambda document: project(before(document))


def excludes_fields(pairs: list[tuple[str, Any]]) -> bool:
    """Whether the projection is an exclusion, which keeps the fields that it does not name.

    "_id" may be excluded from an inclusion and included in an exclusion. $slice alone keeps all
    other fields. $elemMatch is allowed in both kinds.
    """
    others = [definition for path, definition in pairs if path != "_id"]
    deciding = [definition for definition in others if not is_slice(definition)]
    if others and not deciding:
        return True
    plain = [each for each in deciding if not (isinstance(each, Mapping) and "$elemMatch" in each)]
    definitions = plain or deciding or [definition for _, definition in pairs]
    return all(is_flag(definition) and not definition for definition in definitions)


def _add_id(context: Context, root: _Node, pairs: list[tuple[str, Any]], excludes: bool) -> None:
    # _id is kept by default, unless an inclusion names paths inside it.
    inside = any(path.startswith("_id.") for path, _ in pairs)
    definition = dict(pairs).get("_id", excludes or not inside)
    if not is_flag(definition):
        root.add(context.location, "_id", context.at("_id").expression(definition))
    elif bool(definition) is not excludes:
        root.kept.add("_id")


def _id_first(fields: Fields) -> Fields:
    if "_id" in fields and next(iter(fields)) != "_id":
        return {"_id": fields["_id"], **fields}
    return fields
