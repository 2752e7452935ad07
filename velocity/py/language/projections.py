"""Projection of query results by the `fields` argument."""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from velocity._core.document import Document, _copied
from velocity._core.errors import QueryError
from velocity.py.language.arguments import check_path
from velocity.py.language.id_field import ID

Project = Callable[[Document], dict[str, Any]]

SELECTED_MAX = 256  # paths; the core compares each with each field
_ITEMS_MAX = (1 << 32) - 1  # of an encoded list


class Selection(NamedTuple):
    """A projection that only includes, excludes or slices paths (value/projection.h)."""

    kind: str  # "listed", "include" or "exclude"
    # For each field name: the tree below it, which is empty for a whole value, or the (skip, count)
    # of a slice.
    tree: dict[str, Any]


def projection_of(fields: Any, filter: Mapping[str, Any]) -> Project | None:
    """Compile `fields` to a projection function, or return None to keep all fields.

    `fields` is a list of paths to include, a list of paths prefixed with "-" to exclude, or a
    MongoDB projection.
    """
    if fields is None:
        return None
    if isinstance(fields, Mapping):
        return _projected(fields, filter) if fields else None
    if isinstance(fields, str) or not isinstance(fields, (list, tuple, set, frozenset)):
        kind = type(fields).__name__
        raise QueryError(f"fields must be a list of paths or a projection dict, got {kind}")
    paths = []
    for path in fields:
        if not isinstance(path, str):
            raise QueryError(f"fields must contain only strings, got {type(path).__name__}")
        check_path("fields", path.removeprefix("-"))
        if ".$" in path.removesuffix(".$") or (path.startswith("-") and path.endswith(".$")):
            raise QueryError(
                f"fields: '$' is allowed only at the end of an included path, got {path!r}"
            )
        paths.append(path)
    if any(path.endswith(".$") for path in paths):
        return _projected(dict.fromkeys(paths, 1), filter)
    excluded = [path[1:] for path in paths if path.startswith("-")]
    if excluded:
        if len(excluded) < len(paths):
            raise QueryError("fields cannot mix included paths and excluded ('-') paths")
        return _projected(dict.fromkeys(excluded, 0), filter)
    return _kept([path.split(".") for path in paths])


def selection_of(fields: Any) -> Selection | None:
    """Return the core's form of a collection of paths, or of a non-empty dict of flags and slices.

    Return None if only `projection_of` can compile it, or report that it is invalid.
    """
    if not _is_selectable(fields):
        return None
    if isinstance(fields, Mapping):
        slices = {path: each["$slice"] for path, each in fields.items() if type(each) is dict}
        flags = {path: each for path, each in fields.items() if path not in slices}
        return _flagged_selection(flags, slices)
    if any(path.startswith("-") for path in fields):
        return _flagged_selection({path[1:]: False for path in fields}, {})
    return Selection("listed", _tree_of([path.split(".") for path in fields]))


def _is_selectable(fields: Any) -> bool:
    """Whether a projection is valid, and has only paths that the core accepts."""
    if len(fields) > SELECTED_MAX or any("$" in path for path in fields):
        return False
    try:
        projection_of(fields, {})
        for path in fields:
            check_path("fields", path)
    except QueryError:
        return False
    return True


def _flagged_selection(flags: dict[str, Any], slices: dict[str, Any]) -> Selection | None:
    """Return the selection that includes or excludes paths, or None if a slice is in the id."""
    # The id is not among the fields, and hides a stored field of its name.
    deciding = [flag for path, flag in flags.items() if path != ID]
    includes = any(deciding if deciding or slices else flags.values())
    tree = _tree_of([path.split(".") for path in flags if path.partition(".")[0] != ID])
    if slices and not _add_slices(tree, slices):
        return None
    return Selection("include", tree) if includes else Selection("exclude", {**tree, ID: {}})


def _add_slices(tree: dict[str, Any], slices: dict[str, Any]) -> bool:
    """Add the slices of a valid projection. Return False if one of them is in the id."""
    from velocity.py.language.aggregate.list_projections import slice_bounds  # deferred import

    for path, cut in slices.items():
        *parents, last = parts = path.split(".")
        if parts[0] == ID:
            return False
        node = tree
        for name in parents:
            node = node.setdefault(name, {})
        skip, count = slice_bounds(cut)
        node[last] = max(-_ITEMS_MAX, min(skip, _ITEMS_MAX)), min(count, _ITEMS_MAX)
    return True


def part_of(document: Document, project: Project | None) -> Document:
    """Project a document, stored or not, preserving its version, revision and timestamps."""
    if project is None:
        return document
    part = _copied(document.id, project(document), document.version, document._times)
    return part._as_revision(document._revision_stamp)


def returned_part(fields: Any) -> Callable[[Document | None], Document | None]:
    """Compile the projection of the document that a write returns.

    Projections that can fail on a document are rejected, because they would fail after the write.
    """
    if not _only_selects(fields):
        raise QueryError(
            "in a write, fields accepts only paths, $slice and $elemMatch. Use find() for "
            "expressions and the positional $"
        )
    project = projection_of(fields, {})
    return lambda document: None if document is None else part_of(document, project)


def _only_selects(fields: Any) -> bool:
    from velocity.py.language.aggregate.list_projections import is_slice  # deferred: rarely used

    if not isinstance(fields, Mapping):
        paths = fields if isinstance(fields, (list, tuple, set, frozenset)) else ()
        return not any(str(path).endswith(".$") for path in paths)
    if is_slice(fields) or list(fields) == ["$elemMatch"]:
        return True
    return all(
        not any(part.startswith("$") for part in str(path).split("."))
        and (_only_selects(each) if isinstance(each, Mapping) else isinstance(each, (int, float)))
        for path, each in fields.items()
    )


def _projected(spec: Mapping[str, Any], filter: Mapping[str, Any]) -> Project:
    from velocity.py.language.aggregate.projection import compile_project  # deferred import
    from velocity.py.language.aggregate.registry import FIND, Context
    from velocity.py.language.expressions.compiler import Compiler

    context = Context(Compiler("fields"), None, within=FIND, found_by=filter)
    try:
        project = compile_project(context, spec)
    except RecursionError:
        raise QueryError("the projection is nested too deeply") from None

    def fields_of(document: Document) -> dict[str, Any]:
        made = project({**document.fields, ID: document.id})
        return {name: value for name, value in made.items() if name != ID}

    return fields_of


def _kept(paths: list[list[str]]) -> Project:
    tree = _tree_of(paths)
    if all(not inner for inner in tree.values()):
        names = tuple(tree)
        return lambda document: {name: document[name] for name in names if name in document}
    return lambda document: _project(document.fields, tree)


def _tree_of(paths: list[list[str]]) -> dict[str, Any]:
    tree: dict[str, Any] = {}
    for parts in sorted(paths, key=len):
        _add_path(tree, parts)
    return tree


def _add_path(tree: dict[str, Any], parts: list[str]) -> None:
    for at, part in enumerate(parts):
        if part in tree and not tree[part]:
            return  # an ancestor is already included
        tree = tree.setdefault(part, {})
        if at == len(parts) - 1:
            tree.clear()


def _project(value: Any, tree: dict[str, Any]) -> Any:
    """Keep the paths in `tree`. In a list, this applies to each object."""
    if isinstance(value, dict):
        return {
            name: _project(value[name], inner) if inner else value[name]
            for name, inner in tree.items()
            if name in value and (not inner or isinstance(value[name], (dict, list)))
        }
    return [_project(item, tree) for item in value if isinstance(item, (dict, list))]
