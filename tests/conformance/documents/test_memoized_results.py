"""A memoized call returns its function's value with its types, and no failure to store fails it."""

import asyncio
import enum
import functools
import subprocess
import sys
import threading
import warnings
from collections import Counter, OrderedDict, defaultdict
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple, Self
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

import velocity
from support.threads import run_threads
from support.waiting import DEADLINE, run_async
from velocity import UsageWarning

BERLIN = ZoneInfo("Europe/Berlin")
REPEATED_HOUR = datetime(2026, 10, 25, 2, 30, 0, 1, tzinfo=BERLIN, fold=1)


class Verdict(enum.Enum):
    ALLOW = 1
    DENY = 2


class Level(enum.IntEnum):
    LOW = 1


class Point(NamedTuple):
    x: int
    y: int


@dataclass
class Price:
    amount: Decimal
    since: datetime | None = None
    extra: Any = field(default_factory=list)


class Discount(Price):
    @classmethod
    def usual(cls) -> list[Self]:
        return [cls(Decimal(1))]


def returning(value, hint=...):
    def function():
        return value

    function.__annotations__ = {} if hint is ... else {"return": hint}
    return function


@pytest.fixture(params=["function", "coroutine"])
def memoize(request):
    """Return a decorator whose result is synchronous, also if it memoizes a coroutine function."""

    def memoize(db, function, **options):
        if request.param == "function":
            return db.memoize(collection="results", **options)(function)

        @functools.wraps(function)
        async def coroutine(*args):
            return function(*args)

        cached = db.memoize(collection="results", **options)(coroutine)
        return functools.wraps(cached)(lambda *args: run_async(cached(*args)))

    return memoize


CACHED = [
    ({"b": [1, 1.0, True, -0.0, float("nan"), None], "a": b"", "$c.d": {}}, ...),
    ([Decimal("19.90"), date(2026, 1, 2), datetime(2026, 1, 2, 3, 4, 5, 6)], ...),
    ([datetime(2026, 1, 2, 0, 0, 0, 1, UTC)], ...),
    (datetime(2026, 1, 2, tzinfo=timezone(timedelta(hours=2))), ...),
    (datetime(2026, 1, 2, tzinfo=timezone(timedelta(hours=1), "CET")), ...),
    (datetime(2026, 1, 2, tzinfo=ZoneInfo("UTC")), datetime),
    ({"at": REPEATED_HOUR}, ...),
    ([(1, "a"), (), ["tuple", 1]], ...),
    ({1: {2}, (3, 4): frozenset({5.0})}, ...),
    (Counter("ada"), Counter[str]),
    (Verdict.DENY, Verdict),
    (Verdict.DENY, "Verdict | None"),
    (Level.LOW, Level),
    ({"at": [Point(1, 2)]}, dict[str, list[Point]]),
    ((Verdict.ALLOW, REPEATED_HOUR), tuple[Verdict, datetime]),
    ({Verdict.DENY}, set[Verdict]),
    ([Price(Decimal("1.50"), REPEATED_HOUR)], list[Price]),
    ((UUID(int=1), time(1, 2), timedelta(1)), tuple[UUID, time, timedelta]),
    (1, float),
    ((1, 2), list[str]),
    ("text", "Undefined"),
    ("text", threading.Thread),
]


def test_hits_have_the_values_and_types_of_the_results(db, memoize):
    for value, hint in CACHED:
        cached = memoize(db, returning(value, hint))
        cached.cache_clear()
        assert cached() is value
        assert repr(cached()) == repr(value) and cached.cache_info().hits == 1


NOT_CACHED = [
    (Verdict.DENY, ..., "Verdict.*annotation"),
    ([Level.LOW], ..., "Level"),
    ({"a": Point(1, 2)}, ..., "Point"),
    (Point(1, 2), tuple[int, int], "Point"),
    ([Price(Decimal(2))], ..., "Price"),
    (Discount(Decimal(2)), Price, "Discount"),
    (Price(2), Price, "int|Price"),
    (Price(Decimal(2), extra=Verdict.DENY), Price, "Verdict|Price"),
    (time(1, 2, tzinfo=BERLIN), time, "ZoneInfo|time"),
    (OrderedDict(a=1), dict[str, int], "OrderedDict"),
    (defaultdict(int, a=1), defaultdict[str, int], "defaultdict.*default_factory"),
    ({1: Point(1, 2)}, dict[int, Point], "the function has the unsupported .* string keys"),
    (bytearray(1), bytes, "bytearray"),
    (Verdict.DENY, int, "Verdict"),
    (Verdict.DENY, "Undefined", "Verdict.*Undefined"),
    (Verdict.DENY, 5, "Verdict"),
    (object(), object, "object"),
    ({"wei": 2**70}, ..., ": integers must be"),
    (bytes(17 << 20), ..., "too large"),
]


@pytest.mark.parametrize("case", range(len(NOT_CACHED)))
def test_other_results_are_returned_with_one_warning(memoize, case):
    value, hint, cause = NOT_CACHED[case]
    with velocity.open() as db:
        cached = memoize(db, returning(value, hint))
        with pytest.warns(UsageWarning, match=cause) as caught:
            assert cached() is value and cached() is value
        assert len(caught) == 1 and "returning.<locals>.function" in str(caught[0].message)
        assert cached.cache_info() == (0, 2, None, 0)


def test_each_cause_has_its_own_warning_at_the_call():
    values = [2**70, {"a": [2**71]}, bytes(17 << 20), bytes(18 << 20), object(), Verdict.DENY]
    with velocity.open() as db, pytest.warns(UsageWarning) as caught:
        assert [*map(db.memoize(values.__getitem__), range(6))] == values
    assert [each.filename for each in caught] == [__file__] * 3


def test_type_overrides_the_annotation_and_invalid_results_are_computed_again(memoize):
    def check() -> int:
        return next(results)

    results = iter([2, Verdict.DENY, Point(1, 2)])
    with velocity.open() as db:
        assert memoize(db, check)() == 2
        for hint, value in (Verdict, Verdict.DENY), (Point, Point(1, 2)):
            cached = memoize(db, check, type=hint)
            assert repr([cached(), cached()]) == repr([value] * 2)
            assert cached.cache_info() == (1, 1, None, 1)


def test_an_annotation_may_be_defined_after_the_function():
    with velocity.open() as db:

        @db.memoize
        def load(unused: Undefined) -> list[Later]:  # noqa: F821
            return [Later(1)]

        @dataclass
        class Later:
            n: int

        assert load(0) == load(0) == [Later(1)] and load.cache_info().hits == 1


def test_models_of_pydantic_and_msgspec():
    pydantic, msgspec = pytest.importorskip("pydantic"), pytest.importorskip("msgspec")

    class Event(pydantic.BaseModel):
        at: datetime
        tags: tuple[str, ...] = ()
        _notes: list = pydantic.PrivateAttr(default_factory=list)

    class Row(msgspec.Struct):
        amount: Decimal
        extra: Any = None

    annotated = Event(at=REPEATED_HOUR)
    annotated._notes.append("lost")
    with velocity.open() as db:
        for value in (
            Event(at="2026-01-02T03:04:05+02:00"),
            Event(at=REPEATED_HOUR),
            Row(Decimal(1)),
        ):
            cached = db.memoize(returning(value, type(value)))
            assert cached() == cached() == value and cached.cache_info().hits == 1
            assert getattr(cached(), "at", None) == getattr(value, "at", None)
        for value in annotated, Row(Decimal(1), Point(1, 2)):
            with pytest.warns(UsageWarning):
                assert db.memoize(returning(value, type(value)))() is value


def test_a_hit_has_the_set_fields_of_the_result(memoize):
    pydantic = pytest.importorskip("pydantic")

    class Patch(pydantic.BaseModel):
        a: int = 1
        inner: Patch | None = None

    value = {"k": [Patch(a=1), Patch(inner=Patch())]}
    with velocity.open() as db:
        cached = memoize(db, returning(value, dict[str, list[Patch]]))
        assert cached() is value
        dumps = [each.model_dump(exclude_unset=True) for each in cached()["k"]]
        assert dumps == [{"a": 1}, {"inner": {}}] and cached.cache_info().hits == 1


def test_self_partials_callable_objects_and_the_local_zone_of_utc():
    class Check:
        def __call__(self) -> Verdict:
            return Verdict.DENY

    local = datetime(2026, 1, 2, tzinfo=timezone(timedelta(0), "UTC"))
    partial = functools.partial(returning(Verdict.DENY, "Verdict"))
    with velocity.open() as db:
        for n, function in enumerate([Discount.usual, partial, Check(), returning(local)]):
            cached = db.memoize(collection=f"results{n}")(function)
            assert cached() == cached() == function() and cached.cache_info().hits == 1


def test_default_neither_converts_nor_consumes_a_result(memoize):
    with velocity.open(default=list) as db, pytest.warns(UsageWarning, match="list_iterator"):
        assert list(memoize(db, lambda: iter([1, 2]))()) == [1, 2]


PROGRAM = """
from __future__ import annotations
import datetime, enum, sys, velocity, zoneinfo

with velocity.open(sys.argv[1]) as db:
    @db.memoize(collection="results")
    def check() -> tuple[Verdict, datetime.datetime]:
        return Verdict.DENY, datetime.datetime(2026, 1, 2, tzinfo=zoneinfo.ZoneInfo("Asia/Tokyo"))

    Verdict = enum.Enum("Verdict", "ALLOW DENY")
    print(check.cache_info().currsize, check(), check.cache_info().hits)
"""


@pytest.mark.slow
def test_another_process_gets_the_same_types(tmp_path):
    command = [sys.executable, "-W", "error", "-c", PROGRAM, tmp_path]
    first, second = (subprocess.check_output(command, text=True, timeout=DEADLINE) for _ in "12")
    assert "(<Verdict.DENY: 2>, " in first and "Asia/Tokyo" in first
    assert (first[0], first[-2], second) == ("0", "0", f"1{first[1:-2]}1\n")


# --- databases that cannot store a result ---


def double(n):
    return 2 * n


def test_a_read_only_database_has_hits_and_returns_new_results(tmp_path):
    with velocity.open(tmp_path) as db:
        db.memoize(collection="results")(double)(1)
    with velocity.open(tmp_path, read_only=True) as db:
        cached = db.memoize(collection="results", ttl=60)(double)
        with pytest.warns(UsageWarning, match="double: .*read_only") as caught:
            assert [cached(n) for n in (1, 2, 3)] == [2, 4, 6]
        assert len(caught) == 1 and cached.cache_info().hits == 1


def test_a_full_database(memoize):
    with velocity.open(max_memory="8MB") as db:
        with pytest.warns(UsageWarning, match="memory") as caught:
            cached = memoize(db, lambda n: bytes(n << 20))
            assert [len(cached(n)) >> 20 for n in (12, 13)] == [12, 13]
        assert len(caught) == 1


def test_a_legacy_collection(memoize):
    with velocity.open() as db:
        db._create_legacy("results", None)
        cached = memoize(db, double)
        with pytest.warns(UsageWarning, match="migrate_types") as caught:
            assert repr([cached(Decimal(n)) for n in (1, 2)]) == repr([Decimal(2), Decimal(4)])
        assert len(caught) == 1
        assert cached((1,)) == cached((1,)) == (1, 1) and cached.cache_info().hits == 1


def test_an_unreachable_server(memoize):
    with velocity.open() as owner, velocity.serve(owner, "127.0.0.1:0") as server:
        with velocity.connect(server.addresses[0], timeout=0.2) as db:
            cached = memoize(db, double)
            server.close()
            with pytest.warns(UsageWarning, match="double"):
                assert [cached(1), cached(2)] == [2, 4]


def test_threads_that_waited_for_an_unstorable_result_get_their_own():
    with velocity.open() as db, warnings.catch_warnings(record=True, action="always") as caught:
        cached = db.memoize(lambda: object())
        assert len({*run_threads(lambda _: cached(), 8)}) == 8
    assert len(caught) == 1


def test_tasks_that_waited_for_an_unstorable_result_compute_concurrently():
    async def main():
        calls, waiters = iter(range(4)), asyncio.Barrier(3)

        @db.memoize
        async def load():
            await (waiters.wait() if next(calls) else asyncio.sleep(0))
            return object()

        assert len({*await asyncio.gather(*(load() for _ in range(4)))}) == 4

    with velocity.open() as db, pytest.warns(UsageWarning):
        run_async(main())
