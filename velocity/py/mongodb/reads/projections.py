"""Selects the parts of documents that MongoDB sends.

They include all that a call needs, and the client applies the call's own projection to them. The
result is therefore our engine's.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from itertools import takewhile
from typing import Any

from bson import Timestamp

from velocity.py.external.primitives import Record
from velocity.py.language.aggregate.list_projections import is_slice, slice_bounds
from velocity.py.language.aggregate.projection import excludes_fields, flattened, is_flag
from velocity.py.language.arguments import BRANCHES
from velocity.py.language.id_field import ID
from velocity.py.mongodb.client import transfer
from velocity.py.mongodb.layout import Stored, decode_record, encode_name
from velocity.py.mongodb.reads.filters import DEPTH_MAX, translate_filter
from velocity.py.mongodb.reads.source import METADATA

Path = tuple[str, ...]  # of stored names
WHOLE: Path = ()

_PATHS_MAX = 10_000
_ITEMS_MAX = 1 << 29  # more than a list can have


class WidenedError(Exception):
    """A projection now has all of the named field, so its query must be sent again."""


class Projection:
    """Paths to include, or to exclude, and the `$slice` or `$elemMatch` of some lists."""

    def __init__(self, included: Iterable[Path] = (WHOLE,)) -> None:
        self._included = set(included)
        self._excluded: set[Path] | None = None
        self._lists: dict[Path, Stored] = {}
        self._compile()

    @classmethod
    def of_names(cls, names: Iterable[str] | None) -> Projection:
        """Select entire top-level fields, or all of them for None. It is never widened."""
        return cls() if names is None else cls(path_of(name)[:1] for name in names)

    @classmethod
    def of_columns(cls, fields: Any) -> Projection:
        """Translate the `fields` of `to_arrow`, which have not been validated yet."""
        if not isinstance(fields, Collection) or not all(type(path) is str for path in fields):
            return cls()
        if isinstance(fields, Mapping):
            omitted = [
                path
                for path in fields
                if type(fields[path]) in (int, bool, float) and not fields[path]
            ]
            kept = set(fields) - {ID, *omitted}
        else:
            omitted = [path[1:] for path in fields if path.startswith("-")]
            kept = {path for path in fields if not path.startswith("-")} - {ID}
        if kept or not omitted:
            return cls(map(path_of, fields))
        names = (name for name in omitted if name[:1] != "-" and "." not in name)  # else ambiguous
        return cls.of_fields(dict.fromkeys(names, 0), {})

    @classmethod
    def of_fields(cls, fields: Any, filter: Mapping[str, Any]) -> Projection:
        """Translate the valid `fields` of a query."""
        if fields is None or fields == {}:
            return cls()
        if isinstance(fields, Mapping):
            pairs = flattened("fields", fields)
        elif fields and all(path.startswith("-") for path in fields):
            pairs = [(path[1:], 0) for path in fields]
        else:
            pairs = [(path, 1) for path in fields]
        self = cls(())
        if pairs and excludes_fields(pairs):
            self._excluded = set()
        for text, spec in pairs:
            self._add(text, spec, filter)
        self._compile()
        return self

    def _add(self, text: str, spec: Any, filter: Mapping[str, Any]) -> None:
        path = path_of(text)
        is_complete = len(path) == text.count(".") + 1
        if text.endswith(".$"):
            self._included |= {path[:1], *filter_paths(filter)}
        elif is_flag(spec):
            if spec:
                self._included.add(path)
            elif self._excluded is not None and is_complete:
                self._excluded.add(path)
        elif is_slice(spec) and is_complete:
            self._lists[path] = _slice(spec["$slice"], len(path) == 1)
        elif isinstance(spec, Mapping) and list(spec) == ["$elemMatch"]:
            query, exact = translate_filter({"list": spec})
            if exact and "." not in text and is_complete and self._excluded is None:
                self._lists[path] = query["list"]
            else:
                self._included.add(path)
        else:
            transfer.note("the client computes expressions in fields", "Use aggregate()")
            self._included.update(_expression_paths(spec))
            if "." in text or not is_complete:  # the result has the shape of the stored field
                self._included.add(path[:1])

    def require(self, paths: Iterable[Path]) -> None:
        """Include the entire values at these paths."""
        if WHOLE not in self._included:
            self._included.update(paths)
            self._compile()

    def top_level(self) -> dict[str, bool] | None:
        """Return a projection of entire fields, for a command that cannot be sent again."""
        if self.stored is None:
            return None
        if self._excluded is None:
            return {path.partition(".")[0]: True for path in (ID, *self.stored)}
        names = [path for path, spec in self.stored.items() if spec == 0 and "." not in path]
        return dict.fromkeys(names, False) or None

    def _compile(self) -> None:
        """Set `stored`, in which no path may be inside another."""
        self.stored: Stored | None = None
        self._cut: set[str] = set()  # the fields of which only a part is sent
        if WHOLE in self._included or len(self._included) > _PATHS_MAX:
            self._lists.clear()
            return
        specs = self._disjoint_specs()
        self._cut = {path[0] for path in specs if len(path) > 1 or path in self._lists}
        stored = {".".join(path): specs[path] for path in sorted(specs)}
        if self._excluded is None:
            stored |= self._metadata(sorted({path[0] for path in specs}))
        self.stored = stored or None

    def _disjoint_specs(self) -> dict[Path, Any]:
        """Return the specification of each path. A list that overlaps another path is included."""
        included = self._included
        outer = {each for path in included for each in _prefixes(path)}

        def is_free(path: Path) -> bool:
            return path not in outer and included.isdisjoint(_prefixes(path))

        included |= {path for path in self._lists if not is_free(path)}
        self._lists = {path: each for path, each in self._lists.items() if path not in included}
        specs: dict[Path, Any] = dict(self._lists)
        if self._excluded is None:
            specs |= {path: 1 for path in included if included.isdisjoint(_prefixes(path[:-1]))}
        else:
            specs |= dict.fromkeys(filter(is_free, self._excluded), 0)
        return specs

    def _metadata(self, names: list[str]) -> Stored:
        """Return the projection of the metadata with which these fields are decoded."""
        stored: Stored = METADATA | {f"_v.z.{name}": 1 for name in names}
        if any("$elemMatch" in each for each in self._lists.values()):  # it moves its field
            present = {"$map": {"input": {"$objectToArray": "$$ROOT"}, "in": "$$this.k"}}
            stored["_v.order"] = {"$filter": {"input": present, "cond": {"$in": ["$$this", names]}}}
        return stored

    def decode(self, stored: Stored) -> Record:
        """Raises WidenedError, at most once for each field."""
        if not self._cut or type(metadata := stored.get("_v")) is not dict:
            return decode_record(stored)
        for name, offsets in (metadata.get("z") or {}).items():
            # Offsets are listed by position, so those of a part are unknown unless all are equal.
            if name in self._cut and len(set(offsets or ())) > 1:
                if 0 < _times_in(stored.get(name)) < len(offsets):
                    transfer.note(
                        "a field that mixes kinds of times or UTC offsets is read entirely",
                        "Keep large values in other top-level fields than such times",
                    )
                    self.require([(name,)])
                    raise WidenedError(name)
        names = [ID, "_v", *metadata["order"]] if "order" in metadata else stored
        stored = {name: stored[name] for name in names if name in stored}
        for (name, *_), spec in self._lists.items():
            if "$slice" in spec and type(items := stored.get(name)) is list and items:
                stored[name] = [None] * spec["$slice"][0] + items  # the client skips them again
        return decode_record(stored)


def path_of(text: str) -> Path:
    """Return a dotted path up to its first list position, or WHOLE if it cannot be sent."""
    if not text.isprintable():
        return WHOLE
    first, *rest = text.split(".")[:DEPTH_MAX]
    return tuple(map(encode_name, (first, *takewhile(lambda name: not name.isdigit(), rest))))


def filter_paths(filter: Mapping[str, Any]) -> Iterator[Path]:
    """Yield the fields that a filter reads. A nested projection would drop scalars from lists."""
    for name, condition in filter.items():
        if name in BRANCHES:
            for branch in condition:
                yield from filter_paths(branch)
        elif name == "$expr":
            yield from _expression_paths(condition)
        elif not name.startswith("$"):
            yield path_of(name)[:1]
        elif name not in ("$comment", "$sampleRate"):
            yield WHOLE


def _expression_paths(expression: Any) -> Iterator[Path]:
    pending = [expression]
    while pending:
        each = pending.pop()
        if isinstance(each, Mapping):
            pending += ["$$ROOT"] if "$getField" in each else each.values()
        elif isinstance(each, (list, tuple)):
            pending += each
        elif isinstance(each, str) and each.startswith(("$$ROOT", "$$CURRENT")):
            yield WHOLE
        elif isinstance(each, str) and each.startswith("$") and not each.startswith("$$"):
            yield path_of(each[1:])[:1]


def _slice(argument: Any, may_skip: bool) -> Stored:
    skip, count = (max(-_ITEMS_MAX, min(each, _ITEMS_MAX)) for each in slice_bounds(argument))
    if skip > 0 and not may_skip:
        skip, count = 0, skip + count
    return {"$slice": [skip, max(count, 1)]}


def _prefixes(path: Path) -> Iterator[Path]:
    return (path[: at + 1] for at in range(len(path)))


def _times_in(value: Any) -> int:
    if isinstance(value, (dict, list)):
        return sum(map(_times_in, value.values() if isinstance(value, dict) else value))
    return isinstance(value, Timestamp)
