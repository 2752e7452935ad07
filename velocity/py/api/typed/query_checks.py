"""The checks (sampling.py) for queries whose stored documents may disagree with the model.

They take filters, sorts, pipelines and updates in their stored form.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import MISSING
from datetime import datetime
from typing import Any

from velocity._core.errors import NOTHING_CHANGED, QueryError, QueryTimeoutError
from velocity._core.filter import Filter
from velocity._core.suggestions import similar
from velocity.py.api.checks.sampling import (
    CHECKS_MAX,
    INCONCLUSIVE,
    Check,
    Finding,
    Sampler,
    sample,
    sampled_values,
    values_at,
)
from velocity.py.api.collection import Collection
from velocity.py.language.arguments import BRANCHES, has_operators, sort_of
from velocity.py.language.id_field import ID
from velocity.py.schema.field_rules import OUTPUT_ONLY, FieldRule

MODELS_MAX = 16  # whose state a sampler keeps

_TIME = re.compile(r"(?:\d{4}-\d\d-\d\d([T ]))?\d\d:\d\d[:.\d]*( ?(?:Z|[+-][:\d]+))?")
_TIME_CLASSES = "datetime time AwareDatetime NaiveDatetime PastDatetime FutureDatetime".split()
_AWARE = "aware"  # the form of a time that is not a string
_COMPARISONS = frozenset("$eq $ne $gt $gte $lt $lte $in $nin $all $not $elemMatch".split())
# The operators that read a field, and the defaults that they treat like a missing one.
_NEUTRAL: dict[str, tuple[Any, ...]] = {
    **dict.fromkeys(("$inc", "$mul", "$bit"), (0, {})),
    **dict.fromkeys(("$push", "$addToSet", "$pull", "$pullAll", "$pop"), ([], (), set(), {})),
    **dict.fromkeys(("$min", "$max"), ({},)),
}


class QueryChecks:
    """Lists the open checks for the queries of one model on one collection.

    Attributes:
        settled: The paths that need no more checks in a filter, whatever their condition.
    """

    def __init__(self, rule: FieldRule, passed: set[Check]) -> None:
        self._rule, self._passed = rule, passed
        self.settled: set[str] = {ID}
        self._settled_uses: set[tuple[str, str]] = set()  # operators with their paths

    def of_filter(self, filter: Any, writes: bool = False) -> list[Check]:
        checks = []
        for path, condition, is_negated in _conditions(filter, "", False):
            if path in self.settled:
                continue
            operators = condition.keys() if isinstance(condition, Mapping) else ()
            own, is_time = self._of_path(path)
            if "$exists" in operators:  # the query allows for missing fields
                own = [each for each in own if each[0] is not _missing_default]
            if writes and own and own[-1][0] is _unknown_path:
                own[-1] += (_matches_missing(condition) is (not is_negated),)
            forms = {*map(_time_form, _operands(condition))} - {None} if is_time else set()
            checks += (own := self._open([*own, *((_other_form, path, each) for each in forms)]))
            is_final = "$exists" not in operators and (not is_time or forms == {_AWARE})
            if not own and is_final and len(self.settled) < CHECKS_MAX and not self._has_rows(path):
                self.settled.add(path)
        return checks

    def of_sort(self, sort: Any) -> list[Check]:
        if type(sort) is str and ("$sort", sort.removeprefix("-")) in self._settled_uses:
            return []
        paths = [sort.removeprefix("-")] if type(sort) is str else dict(sort_of(sort))
        return self.of_paths("$sort", paths)

    def of_update(self, update: Any) -> list[Check]:
        if type(update) is not dict:
            return self.of_pipeline(update)
        checks = []
        for operator, changes in update.items():
            if operator in _NEUTRAL and type(changes) is dict:
                checks += self.of_paths(operator, changes)
            elif operator == "$currentDate" and type(changes) is dict:
                checks += self._open([(_naive_times, str(path)) for path in changes])
        return checks

    def of_pipeline(self, pipeline: Any) -> list[Check]:
        """Only the stages that get the stored documents are checked."""
        checks: list[Check] = []
        for stage in pipeline if isinstance(pipeline, list) else ():
            for name, argument in stage.items() if isinstance(stage, dict) else ():
                if name == "$match":
                    checks += self.of_filter(argument)
                elif name == "$sort" and isinstance(argument, dict):
                    checks += self.of_paths(name, argument)
                elif name not in ("$limit", "$skip", "$sample"):
                    if name not in ("$facet", "$lookup", "$unionWith", "$merge", "$graphLookup"):
                        checks += self.of_paths("", _references(argument))
                    return checks
        return checks

    def of_paths(self, operator: str, paths: Iterable[Any]) -> list[Check]:
        """Return the checks for paths that are read outside a filter."""
        checks = []
        for path in paths:
            if not isinstance(path, str) or path == ID or (operator, path) in self._settled_uses:
                continue
            own, is_time = self._of_path(path, _NEUTRAL.get(operator, ()))
            if operator in _NEUTRAL:  # an update may create an undeclared field
                own = [each for each in own if each[0] is not _unknown_path]
            if is_time and operator == "$sort":
                own.append((_other_form, path, None))
            checks += (own := self._open(own))
            if not own and len(self._settled_uses) < CHECKS_MAX:
                self._settled_uses.add((operator, path))
        return checks

    def _open(self, checks: list[Check]) -> list[Check]:
        return [each for each in checks if each not in self._passed]

    def _of_path(self, path: str, neutral: tuple[Any, ...] = ()) -> tuple[list[Check], bool]:
        """Return the checks that do not depend on an operand, and whether the field has times."""
        checks: list[Check] = []
        names, kind = [], None
        for parent, name, rule in self._rule.walk(path):
            names.append(name)
            kind = rule and (rule.item or rule).kind
            if rule is None:
                if parent.fields:
                    checks.append((_unknown_path, ".".join(names), parent))
            elif rule is OUTPUT_ONLY and not self._rule.is_recomputed:
                checks.append((_computed_field, ".".join(names)))
            elif not _is_one_of(rule.default, (None, MISSING, *neutral)):
                checks.append((_missing_default, ".".join(names)))
        return checks, getattr(kind, "__name__", None) in _TIME_CLASSES

    def _has_rows(self, path: str) -> bool:
        """Whether an $elemMatch on a path can name the fields of a model."""
        *_, (_, _, rule) = self._rule.walk(path)
        return bool(rule and rule.item and rule.item.fields)


def checks_of(sampler: Sampler, rule: FieldRule) -> QueryChecks:
    """Return the checks that all handles of a collection with this model share."""
    checks: QueryChecks | None = sampler.by_model.get(rule)
    if checks is None:
        checks = QueryChecks(rule, sampler.passed)
        if len(sampler.by_model) < MODELS_MAX:
            sampler.by_model[rule] = checks
    return checks


def _is_one_of(default: Any, values: tuple[Any, ...]) -> bool:
    with suppress(ValueError):  # an array has no truth value
        return default in values
    return False


def _conditions(filter: Any, prefix: str, is_negated: bool) -> Iterator[tuple[str, Any, bool]]:
    """Yield each path of a filter, its condition, and whether that is below $nor."""
    for name, value in filter.items() if isinstance(filter, dict) else ():
        if name in BRANCHES and isinstance(value, list):
            for each in value:
                yield from _conditions(each, prefix, is_negated != (name == "$nor"))
        elif name == "$expr":
            yield from ((path, {"$in": []}, False) for path in _references(value))
        elif isinstance(name, str) and not name.startswith("$"):
            yield prefix + name, value, is_negated
            if isinstance(value, dict) and "$elemMatch" in value:
                yield from _conditions(value["$elemMatch"], f"{prefix}{name}.", is_negated)


def _references(expression: Any) -> Iterator[str]:
    """Yield the paths that an expression reads without allowing for missing fields."""
    if isinstance(expression, dict):
        expression = [v for k, v in expression.items() if k not in ("$literal", "$ifNull", "$type")]
    if isinstance(expression, list):
        for each in expression:
            yield from _references(each)
    elif isinstance(expression, str) and expression[:1] == "$" and expression[1:2] not in "$":
        yield expression[1:]


def _operands(condition: Any) -> Iterator[Any]:
    if has_operators(condition):
        condition = [each for name, each in condition.items() if name in _COMPARISONS]
    if isinstance(condition, list):
        for each in condition:
            yield from _operands(each)
    else:
        yield condition


def _matches_missing(condition: Any) -> bool | None:
    """Return None for an invalid condition."""
    with suppress(ValueError):
        return Filter({"field": condition}, native_types=True).matches({})
    return None


def _time_form(value: Any) -> Any:
    """Return the separator and the offset of a time's string, _AWARE, or None for other values."""
    if isinstance(value, str):
        return (match := _TIME.fullmatch(value)) and match.groups()
    return _AWARE if isinstance(value, datetime) and value.tzinfo else None


def _computed_field(collection: Collection, path: str) -> Finding:
    return (
        f"{path!r:.80} is a computed field, whose stored value in {collection.name!r} is out of "
        "date after an update, because the model has excluded fields or private attributes. Query "
        "the fields that it depends on, or use `untyped` if you write only entire instances"
    )


def _unknown_path(
    collection: Collection, path: str, parent: FieldRule, writes_all: bool = False
) -> Finding:
    if sampled_values(collection, path):
        return None
    with suppress(QueryTimeoutError):  # the sample decides
        if sample(collection, path, {path: {"$exists": True}}):
            return None
    error = QueryError(
        f"{path!r:.80} is not a field of {parent.kind.__name__}, and was not found in any document "
        f"of {collection.name!r}",
        suggestions=similar(path.rpartition(".")[2], parent.fields),
        remedy="Use `untyped` to query an undeclared field",
    )
    if writes_all and parent.forbids_extras:
        return error.amend(effect=NOTHING_CHANGED)
    return str(error)


def _missing_default(collection: Collection, path: str) -> Finding:
    *parents, name = path.split(".")
    objects = values_at(sample(collection, path), parents)
    if all(name in each for each in objects if type(each) is dict):
        return None
    return (
        f"some documents in {collection.name!r} lack the field {path!r:.80}. Reads return its "
        "default, but queries and update operators treat it as missing. Call fill_defaults() to "
        "store the default"
    )


def _naive_times(collection: Collection, path: str) -> Finding:
    for value in sampled_values(collection, path):
        form = _time_form(value.isoformat() if isinstance(value, datetime) else value)
        if form and form[1] is None:
            return (
                f"$currentDate sets a datetime with a time zone, which cannot be compared with the "
                f"naive ones in {path!r:.80} of {collection.name!r}. Use $set with datetime.now()"
            )
    return None


def _other_form(collection: Collection, path: str, form: Any) -> Finding:
    """Without the form of an operand, the stored times are compared with each other."""
    if not (values := sampled_values(collection, path)):
        return None if form == _AWARE else INCONCLUSIVE
    found = {own: each for each in values if (own := _time_form(each))}
    found.pop(form or next(iter(found), None), None)
    if not found:
        return None
    return (
        f"times in {path!r:.80} of {collection.name!r} are compared as strings, and "
        f"{str(found.popitem()[1])!r} differs from {'the operand' if form else 'others'} in its "
        "offset, separator or type, so the result may be wrong. Store datetimes without a "
        "serializer, and convert the existing ones with migrate_types() or by writing them again"
    )
