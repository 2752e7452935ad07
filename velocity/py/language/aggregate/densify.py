"""$densify: creates documents for the gaps in a sequence of values."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, date
from decimal import Decimal
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.limits import Meter, check, checked
from velocity._core.suggestions import similar
from velocity.py.language.aggregate.registry import Context, Stage, stage
from velocity.py.language.aggregate.spooling import spooled
from velocity.py.language.decimal_math import calculate, comparable, is_numeric
from velocity.py.language.expressions.arithmetic import check_same_class
from velocity.py.language.expressions.date_units import checked_unit, shifted
from velocity.py.language.expressions.sort import sorted_first
from velocity.py.language.expressions.values import (
    MISSING,
    Fields,
    checked_path,
    is_nullish,
    kind_of,
    value_at,
    value_key,
    with_value,
)
from velocity.py.values.decimals import EXACT
from velocity.py.values.native import has_native

DOCUMENTS_MAX = 500_000  # generated per stage, as in MongoDB


class _Steps:
    """Evenly spaced numbers or datetimes."""

    def __init__(self, context: Context, step: Any, unit: Any) -> None:
        self._context = context
        if (
            not context.compiler.is_number(step)
            or step <= 0
            or (unit is not None and step != int(step))
        ):
            context.fail(
                f"step must be a positive number (an integer if unit is given), got {step!r:.80}"
            )
        self._step = step
        self._unit = None if unit is None else checked_unit(context.location, unit)

    def check(self, value: Any, other: Any) -> None:
        """`other` is a valid value of the same sequence, or the value itself."""
        if not (is_numeric(value) if self._unit is None else isinstance(value, date)):
            expected = "a number (or a datetime, with unit)" if self._unit is None else "a datetime"
            self._context.fail(f"expected {expected}, got {kind_of(value)}")
        if self._unit is not None:
            check_same_class(self._context.location, value, other)

    def at(self, start: Any, number: int) -> Any:
        location = self._context.location
        if isinstance(start, Decimal) or (self._unit is None and isinstance(self._step, Decimal)):
            return calculate(location, EXACT.fma, self._step, number, start)
        if self._unit is None:
            return start + self._step * number
        return shifted(location, start, self._unit, int(self._step) * number, UTC)


@stage("$densify", "{field, partitionByFields?, range: {step, unit?, bounds}}")
def _densify(context: Context, spec: Any) -> Stage:
    """Fills gaps in a sequence with at most 500,000 documents, which have only `field` and the
    partition fields. `bounds` is `"full"`, `"partition"` or `[low, high]`.
    """
    spec = context.compiler.parts(spec, ("field", "range"), ("partitionByFields",))
    path = checked_path(f"{context.location}: field", spec["field"])
    names = spec.get("partitionByFields", [])
    if not isinstance(names, (list, tuple)):
        context.fail(f"partitionByFields must be a list of paths, got {kind_of(names)}")
    by = [checked_path(f"{context.location}: partitionByFields", name) for name in names]
    inner = context.at("range")
    expected = inner.compiler.parts(spec["range"], ("step", "bounds"), ("unit",))
    steps = _Steps(inner, expected["step"], expected.get("unit"))
    bounds = expected["bounds"]
    if isinstance(bounds, (list, tuple)) and len(bounds) == 2:
        for bound in bounds:
            steps.check(bound, bounds[0])
            if has_native(bound):
                inner.compiler.constant(bound)  # validates it
        if comparable(bounds[0]) > comparable(bounds[1]):
            inner.fail(f"bounds must be in ascending order, got {bounds!r:.80}")
    elif bounds not in ("full", "partition"):
        problem = f"bounds must be 'full', 'partition' or a list of two values, got {bounds!r:.80}"
        inner.fail(QueryError(problem, suggestions=similar(bounds, ("full", "partition"))))
    return _Densify(inner, path, by, steps, bounds)


class _Densify:
    def __init__(
        self, context: Context, path: list[str], by: list[list[str]], steps: _Steps, bounds: Any
    ) -> None:
        self._context = context
        self._path = path
        self._by = by
        self._steps = steps
        self._bounds = bounds

    def __call__(self, documents: Iterable[Fields]) -> Iterator[Fields]:
        rows, meter = spooled(documents, self._context.workspace), Meter()
        parts: dict[bytes, list[tuple[Any, int]]] = {}  # values, and positions in `rows`
        rest: list[int] = []
        first = None if isinstance(self._bounds, str) else self._bounds[0]
        for position, document in enumerate(checked(rows)):
            value = value_at(document, self._path)
            meter.add((value, position))
            if is_nullish(value):
                rest.append(position)
                continue
            first = value if first is None else first
            self._steps.check(value, first)
            key = b"".join(value_key(value_at(document, path)) + b"\0" for path in self._by)
            parts.setdefault(key, []).append((value, position))
        yield from map(rows.__getitem__, rest)
        if not self._by and not parts and not isinstance(self._bounds, str):
            parts[b""] = []  # explicit bounds are filled even without input
        values = [value for part in parts.values() for value, _ in checked(part)]
        ends = [min(values, key=comparable), max(values, key=comparable)] if values else []
        made = 0
        for key in sorted_first(parts, bytes, None):
            part = sorted_first(parts.pop(key), lambda pair: comparable(pair[0]), None)
            for document, new in self._fill_gaps(rows, part, ends):
                made += new
                if made > DOCUMENTS_MAX:
                    self._context.fail(f"cannot generate more than {DOCUMENTS_MAX:,} documents")
                yield document

    def _fill_gaps(
        self, rows: Sequence[Fields], part: list[tuple[Any, int]], ends: list[Any]
    ) -> Iterator[tuple[Fields, bool]]:
        """Yield (document, is generated) for a partition with its gaps filled."""
        explicit = not isinstance(self._bounds, str)
        if self._bounds == "partition":
            ends = [part[0][0], part[-1][0]]
        start, end = self._bounds if explicit else ends
        end, present = comparable(end), [comparable(value) for value, _ in checked(part)]
        common: Fields = {}
        for path in self._by:
            value = value_at(rows[part[0][1]], path)
            if value is not MISSING:
                common = with_value(common, path, value)
        number, at = 0, 0
        while (value := self._steps.at(start, number)) is not None:  # the calendar has an end
            check()
            expected = comparable(value)
            while at < len(part) and present[at] <= expected:
                yield rows[part[at][1]], False
                at += 1
            if expected > end or (explicit and expected == end):
                break
            if not at or present[at - 1] != expected:
                yield with_value(common, self._path, value), True
            number += 1
        for _, position in part[at:]:
            yield rows[position], False
