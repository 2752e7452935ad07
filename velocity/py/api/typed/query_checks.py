"""Checks the paths of a query against the model, and lists the checks (sampling.py) for those
whose stored values may disagree with it.

It takes filters, sorts, pipelines and updates in their stored form.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import MISSING
from datetime import datetime
from functools import partial
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.suggestions import similar
from velocity.py.api.checks import paths
from velocity.py.api.checks.paths import MATCHED, NAMED, READ, SORTED, Use
from velocity.py.api.checks.sampling import (
    CHECKS_MAX,
    INCONCLUSIVE,
    Check,
    Finding,
    Sampler,
    sample,
    sampled_values,
    sampling_level,
)
from velocity.py.api.collection import Collection
from velocity.py.api.typed import defaults
from velocity.py.language.arguments import has_operators
from velocity.py.language.id_field import ID
from velocity.py.schema.binding import Binding
from velocity.py.schema.field_rules import OUTPUT_ONLY, FieldRule
from velocity.py.schema.validated import Declarations

MODELS_MAX = 16  # whose state a sampler keeps

_TIME = re.compile(r"(?:\d{4}-\d\d-\d\d([T ]))?\d\d:\d\d[:.\d]*( ?(?:Z|[+-][:\d]+))?")
_TIME_CLASSES = "datetime time AwareDatetime NaiveDatetime PastDatetime FutureDatetime".split()
_DATETIME = "datetime"  # the form of a time that is not a string
_COMPARISONS = frozenset("$eq $ne $gt $gte $lt $lte $in $nin $all $not $elemMatch".split())
_EMPTY: tuple[Any, ...] = ([], (), set(), {})
# The uses that depend on a field's value, and the defaults that they treat like a missing one.
_NEUTRAL: dict[str, tuple[Any, ...]] = {
    **dict.fromkeys(("$inc", "$mul", "$bit"), (0,)),
    **dict.fromkeys(("$push", "$addToSet", "$pull", "$pullAll", "$pop"), _EMPTY),
    **dict.fromkeys(("$min", "$max", "$rename", MATCHED, SORTED, READ), ()),
}
_WITH_PATH_OPERANDS = frozenset({"$rename", "$pull"})


class QueryChecks:
    """Lists the open checks for the queries of one model on one collection.

    Each method raises QueryError for a path that the model does not declare.

    Attributes:
        settled: The paths that need no more checks, by the kind of their use.
    """

    def __init__(self, rule: FieldRule, binding: Binding[Any], passed: set[Check]) -> None:
        self._rule, self._binding, self._root, self._passed = rule, binding, binding.root, passed
        self.settled: defaultdict[str, set[str]] = defaultdict(set, {MATCHED: {ID}})
        self._starts: dict[tuple[str, str], str] = {}  # by operator and path; "" if it has none

    def of_query(self, uses: Iterable[Use]) -> list[Check]:
        checks = []
        for use in uses:
            if use.path not in self.settled[use.kind]:
                checks += self._of_use(use)
        return checks

    def of_sort(self, sort: Any) -> list[Check]:
        if type(sort) is str and sort.removeprefix("-") in self.settled[SORTED]:
            return []
        return self.of_query(paths.of_sort(sort))

    def of_update(self, update: Any, array_filters: Any) -> tuple[list[Check], list[str]]:
        """Also return the paths at which the update starts from a default, if that is missing."""
        if type(update) is dict and array_filters is None:
            if (known := self._known_starts(update)) is not None:
                return [], known
        checks, starts = [], []
        for kind, path, _ in paths.of_update(update, array_filters):
            self._require_declared(path)
            start = max(self._defaults(kind, path), key=len, default="")
            starts += [start] if start else []
            if kind == "$currentDate":
                checks += self._open([(_naive_times, path)])
            elif kind not in _WITH_PATH_OPERANDS and len(self._starts) < CHECKS_MAX:
                self._starts[kind, path] = start
        return checks, starts

    def _known_starts(self, update: dict[str, Any]) -> list[str] | None:
        """Return None unless each operator has been used with each of its paths."""
        starts = []
        for operator, changes in update.items():
            if type(changes) is dict and str(operator).startswith("$"):
                for path in changes:
                    if (start := self._starts.get((operator, path))) is None:
                        return None
                    if start:
                        starts.append(start)
        return starts

    def require_declared(self, uses: Iterable[Use]) -> None:
        """Check only the names, for a call that does not depend on the stored documents."""
        for use in uses:
            self._require_declared(use.path)

    def _of_use(self, use: Use) -> list[Check]:
        kind, path, condition = use
        self._require_declared(path)
        checks: list[Check] = []
        is_final = True  # whether other conditions need no other checks
        if kind != NAMED:
            rules = [rule for _, _, rule in self._rule.walk(path)]
            if OUTPUT_ONLY in rules and not self._rule.is_recomputed:
                raise _stale_field(path)
            if isinstance(condition, Mapping) and "$exists" in condition:  # it allows for that
                is_final = False
            else:
                parts = self._defaults(kind, path)
                checks += [(_missing_default, each, self._binding) for each in parts]
            if kind == MATCHED and (place := self._root.at(path)).element is not place:
                is_final &= not place.has_models  # $elemMatch can name their fields
            kind_of_values = (last := rules[-1]) and (last.item or last).kind
            if getattr(kind_of_values, "__name__", None) in _TIME_CLASSES and kind != READ:
                forms = {*map(_time_form, _operands(condition))} - {None}
                is_final &= kind == SORTED or forms == {_DATETIME}
                operands = [None] if kind == SORTED else forms
                checks += [(_other_form, path, each) for each in operands]
        if not (checks := self._open(checks)) and is_final and len(self.settled[kind]) < CHECKS_MAX:
            self.settled[kind].add(path)
        return checks

    def _require_declared(self, path: str) -> None:
        if path.partition(".")[0] != ID and (found := self._root.find_undeclared(path)):
            part, parent = found
            raise QueryError(
                f"{part!r:.80} is not a field of {' or '.join(k.__name__ for k in parent.classes)}",
                suggestions=similar(part.rpartition(".")[2], parent.names),
                remedy="Use `untyped` for a field that the class does not declare",
            )

    def _defaults(self, kind: str, path: str) -> Iterator[str]:
        """Yield the parts of a path whose defaults give a use another result than no value."""
        names = []
        for _, name, rule in self._rule.walk(path) if path != ID else ():
            names.append(name)
            is_last = len(names) > path.count(".")
            neutral = _NEUTRAL.get(kind) if is_last else _EMPTY
            if rule and neutral is not None and kind != "$setOnInsert":
                if not _is_one_of(rule.default, (None, MISSING, *neutral)):
                    yield ".".join(names)

    def _open(self, checks: list[Check]) -> list[Check]:
        return [each for each in checks if each not in self._passed]


def checks_of(sampler: Sampler, rule: FieldRule, binding: Binding[Any]) -> QueryChecks:
    """Return the checks that all handles of a collection with this model share."""
    checks: QueryChecks | None = sampler.by_model.get(rule)
    if checks is None:
        checks = QueryChecks(rule, binding, sampler.passed)
        if len(sampler.by_model) < MODELS_MAX:
            sampler.by_model[rule] = checks
    return checks


def _is_one_of(default: Any, values: tuple[Any, ...]) -> bool:
    with suppress(ValueError):  # an array has no truth value
        return default in values
    return False


def _operands(condition: Any) -> Iterator[Any]:
    if has_operators(condition):
        condition = [each for name, each in condition.items() if name in _COMPARISONS]
    if isinstance(condition, list):
        for each in condition:
            yield from _operands(each)
    else:
        yield condition


def _time_form(value: Any) -> Any:
    """Return the separator and offset of a time's string, _DATETIME, or None for other values."""
    if isinstance(value, str):
        return (match := _TIME.fullmatch(value)) and match.groups()
    return _DATETIME if isinstance(value, datetime) else None


def _stale_field(path: str) -> QueryError:
    return QueryError(
        f"{path!r:.80} is a computed field that updates cannot recompute, because the model has "
        "excluded fields or private attributes",
        remedy="Query the fields that it depends on, or use `untyped` for its stored value",
    )


def _missing_default(collection: Collection, path: str, binding: Binding[Any]) -> Finding:
    """A default counts if `fill_defaults` would store it. A factory may return None."""
    complete = partial(binding.with_defaults, collection.name, declared=Declarations())
    names, level = path.split("."), sampling_level(collection)
    ids = [each.id for each in sample(collection, path) if defaults.lacks(each.to_dict(), names)]
    for each in collection.get_many(ids, consistency=level) if ids else ():
        if each is not None and defaults.started(complete, [path], each) is not each:
            return QueryError(
                f"some documents in {collection.name!r} lack the field {path!r:.80}, so a query "
                "does not see the default that reads return",
                remedy="Call fill_defaults() to store the default",
            )
    return None


def _naive_times(collection: Collection, path: str) -> Finding:
    for value in sampled_values(collection, path):
        form = _time_form(value.isoformat() if isinstance(value, datetime) else value)
        if form and form[1] is None:
            return QueryError(
                f"$currentDate sets a datetime with a time zone, which cannot be compared with the "
                f"naive ones in {path!r:.80} of {collection.name!r}",
                remedy="Use $set with datetime.now()",
            )
    return None


def _other_form(collection: Collection, path: str, form: Any) -> Finding:
    """Without the form of an operand, the stored times are compared with each other."""
    if not (values := sampled_values(collection, path)):
        return None if form == _DATETIME else INCONCLUSIVE
    found = {own: each for each in values if (own := _time_form(each))}
    found.pop(form or next(iter(found), None), None)
    if not found:
        return None
    return QueryError(
        f"times in {path!r:.80} of {collection.name!r} are compared as strings, and "
        f"{str(found.popitem()[1])!r} differs from {'the operand' if form else 'others'} in its "
        "offset, separator or type",
        remedy="Store datetimes without a serializer, and convert the existing ones with "
        "migrate_types() or by writing them again",
    )
