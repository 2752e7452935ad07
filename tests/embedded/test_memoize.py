"""db.memoize caches results by their arguments, and only one caller at a time computes a key."""

import asyncio
import gc
import threading
from collections import Counter
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import IntEnum

import pytest

import velocity
import velocity.aio
from support.threads import run_threads
from support.waiting import eventually, run_async, wait_until_set
from velocity import ConfigError, SchemaError


@pytest.fixture
def db():
    with velocity.open(max_memory="8MB", evict=True) as db:
        yield db


class Colour(IntEnum):
    RED = 1


@dataclass
class Point:
    x: int


# All of these must have different cache keys.
DIFFERENT = [
    (1,),
    (1.0,),
    (True,),
    ("1",),
    (b"1",),
    (None,),
    (Colour.RED,),
    (-0.0,),
    (0.0,),
    (0,),
    (False,),
    ([1],),
    ((1,),),
    ({1},),
    ({"a": 1},),
    ({"a": 1.0},),
    (Point(1),),
    (Point(2),),
    (1, 2),
    ((1, 2),),
    (date(2026, 1, 2),),
    ("2026-01-02",),
    (Decimal(1),),
    ("(1,)",),
    (),
    ("",),
    ("1", ""),
    ("", "1"),
    ("x" * 500,),
    ("x" * 501,),
    ("\ud800",),
    ("\\ud800",),
    ("a\0",),
    ("a",),
    ([("a", 1)],),
]


def test_different_arguments_have_different_keys(db):
    made = iter(range(1000))

    @db.memoize(ttl=60)
    def number(*args, **kwargs):
        return next(made)

    assert [number(*args) for args in DIFFERENT] == list(range(len(DIFFERENT)))
    assert [number(*args) for args in DIFFERENT] == list(range(len(DIFFERENT)))
    assert number(a=1) == number(a=1) != number(a=1, b=2) == number(b=2, a=1) != number(1)
    assert number("".join(["a", "b"]), ["ab"]) == number("ab", ["".join(["a", "b"])])


def test_wrapper_has_the_functions_metadata_and_cache_methods(db):
    @db.memoize
    def load(n: int) -> dict[str, int]:
        """Loads."""
        return {"n": n}

    assert (load.__name__, load.__doc__, load.__wrapped__(3)) == ("load", "Loads.", {"n": 3})
    assert [load(1), load(1), load(2)] == [{"n": 1}, {"n": 1}, {"n": 2}]
    assert load.cache_info() == (1, 2, None, 2)
    load(1)["n"] = 9  # every caller gets its own copy
    assert load(1) == {"n": 1}
    load.cache_clear()
    assert load.cache_info()._asdict() == {"hits": 0, "misses": 0, "maxsize": None, "currsize": 0}


def test_none_is_cached_but_exceptions_are_not(db):
    calls = Counter()

    @db.memoize
    def find(name):
        calls[name] += 1
        if name == "bad":
            raise KeyError(name)

    for _ in range(3):
        assert find("good") is None
        with pytest.raises(KeyError):
            find("bad")
    assert calls == {"good": 1, "bad": 3}


def test_results_expire_after_their_ttl(db):
    made = iter(range(1_000_000))

    @db.memoize(ttl=0.01)
    def number():
        return next(made)

    first = number()
    assert eventually(lambda: number() > first)


def test_functions_with_the_same_name_have_separate_caches(db):
    def adds(n):
        @db.memoize
        def add(m):
            return n + m

        return add

    one, two = adds(1), adds(2)
    assert [one(1), two(1), one(1), two(1)] == [2, 3, 2, 3]
    assert len(db.list_collections()) == 2
    del one, two
    gc.collect()
    assert db.list_collections() == []


def test_methods_and_keys(db):
    class Shop:
        def __init__(self, name):
            self.name, self.lock = name, threading.Lock()

        @db.memoize(key=lambda self, article: (self.name, article))
        def price(self, article):
            return f"{self.name} {article}"

        @db.memoize
        def stock(self):
            return 1

    a, b = Shop("a"), Shop("b")
    assert [a.price("x"), b.price("x"), a.price("x")] == ["a x", "b x", "a x"]
    assert Shop.price.cache_info().hits == 1
    with pytest.raises(TypeError, match=r"stock: .*Shop.* key="):
        a.stock()


def test_threads_compute_a_key_once(db):
    calls, inside = Counter(), Counter()

    @db.memoize
    def work(n):
        inside[n] += 1
        assert inside[n] == 1
        calls[n] += 1
        eventually(lambda: True)
        inside[n] -= 1
        return n

    done = run_threads(lambda number: [work(n % 20) for n in range(number, number + 200)], 6)
    assert done == [[n % 20 for n in range(number, number + 200)] for number in range(6)]
    assert set(calls.values()) == {1}
    assert work.cache_info()[:2] == (1200 - 20, 20)


def test_waiter_computes_the_result_if_the_first_caller_fails(db):
    started, go = threading.Event(), threading.Event()
    calls = iter(range(10))

    @db.memoize
    def work():
        if next(calls):
            return "done"
        started.set()
        wait_until_set(go)
        raise OSError("the first one fails")

    def call(number):
        if number == 0:
            with pytest.raises(OSError, match="first"):
                work()
            return None
        wait_until_set(started)
        go.set()
        return work()

    assert run_threads(call, 3) == [None, "done", "done"]


def test_calling_itself_with_the_same_arguments_is_an_error(db):
    @db.memoize
    def circle(n):
        return circle(n)

    @db.memoize
    def fibonacci(n):
        return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

    with pytest.raises(RecursionError, match="circle"):
        circle(1)
    assert fibonacci(80) == 23416728348467685


@pytest.mark.parametrize("opened", ["memory", "directory", "aio"])
def test_coroutines(tmp_path, opened):
    async def main():
        if opened == "aio":
            db = await velocity.aio.open()
        else:
            db = velocity.open(tmp_path if opened == "directory" else ":memory:")
        calls = Counter()

        @db.memoize(ttl=60, collection="squares")
        async def square(n):
            calls[n] += 1
            await asyncio.sleep(0)
            if calls[n] == 1 and n == 3:
                raise OSError("once")
            return n * n

        first = await asyncio.gather(*(square(n % 4) for n in range(12)), return_exceptions=True)
        assert [result for n, result in enumerate(first) if n % 4 != 3] == [0, 1, 4] * 3
        assert first[3::4].count(9) == 2  # any one of the three callers may get the error
        assert calls == {0: 1, 1: 1, 2: 1, 3: 2}
        assert square.cache_info().currsize == 4
        if opened == "aio":
            await db.close()
        else:
            db.close()

    run_async(main())


def test_cancelled_coroutine_lets_a_waiter_compute(db):
    async def main():
        entered = asyncio.Event()
        calls = []

        @db.memoize
        async def work():
            calls.append(1)
            if len(calls) == 1:
                entered.set()
                await asyncio.Event().wait()
            return "done"

        first = asyncio.create_task(work())
        await entered.wait()
        waiting = [asyncio.create_task(work()) for _ in range(3)]
        await asyncio.sleep(0)
        waiting[0].cancel()
        first.cancel()
        assert await asyncio.gather(*waiting[1:]) == ["done", "done"]
        assert len(calls) == 2

    run_async(main())


def test_results_in_a_named_collection_survive_reopening(tmp_path):
    for calls in (1, 0):
        made = []
        with velocity.open(tmp_path) as db:
            with pytest.raises(ConfigError, match="requires a collection name"):
                db.memoize(len)

            @db.memoize(collection="prices")
            def price(article, made=made):
                made.append(article)
                return 3

            assert price("tea") == 3
            assert len(made) == calls


def test_invalid_arguments_raise_at_the_decoration(db):
    with pytest.raises(SchemaError, match="ttl"):
        db.memoize(ttl=-1)(abs)
    with pytest.raises(TypeError, match="generator"):
        db.memoize(lambda: (yield))
    with pytest.raises(TypeError, match="a function"):
        db.memoize(60)


def test_stats_count_each_call_once(db):
    double = db.memoize(lambda n: 2 * n)
    assert [double(n) for n in (1, 2, 3, 1)] == [2, 4, 6, 2]
    stats = db.stats()
    assert (
        (stats.cache_hits, stats.cache_misses)
        == (double.cache_info().hits, double.cache_info().misses)
        == (1, 3)
    )
