"""Functions that are memoized in one collection each have their own results."""

import functools
import math
import operator
import os
import subprocess
import sys
from dataclasses import dataclass
from decimal import Decimal

import pytest

import velocity
from support.waiting import DEADLINE, run_async


def double(n):
    return 2 * n


def triple(n):
    return 3 * n


def times(factor):
    def multiply(n):
        return int(factor * n)

    return multiply


def plus(function, amount):
    return functools.wraps(function)(lambda n: function(n) + amount)


def scaled(n, settings):
    return n * settings["factor"]


@dataclass
class Settings:
    factor: int


class Scale:
    def __init__(self, factor):
        self.factor = factor

    def __call__(self, n):
        return self.factor * n


class SlottedScale:
    __slots__ = ("factor", "unset")
    __init__ = Scale.__init__
    __call__ = Scale.__call__


def decorated(function, layers=1):
    inner = function if layers == 1 else decorated(function, layers - 1)
    return lambda n: inner(n)


def module_of(kind):
    return lambda n: kind.__module__


PAIRS = {
    "slots": lambda: (SlottedScale(2), SlottedScale(3)),
    "many decorators": lambda: (decorated(double, 8), decorated(triple, 8)),
    "captured caches": lambda: [decorated(functools.cache(each)) for each in (double, triple)],
    "captured classes": lambda: [module_of(type("User", (), {"__module__": m})) for m in "ab"],
    "operators": lambda: [operator.methodcaller("__mul__", k) for k in (2, 3)],
    "descriptors": lambda: (int.bit_length, int.conjugate),
    "partial descriptors": lambda: [functools.partial(f, 2) for f in (int.__add__, int.__mul__)],
    "functions": lambda: (double, triple),
    "lambdas": lambda: (lambda n: n + 1, lambda n: n + 2),
    "defaults": lambda: [lambda n, k=k: n * k for k in (2, 3)],
    "closures": lambda: (times(2), times(3)),
    "dicts": lambda: [lambda n, s=s: scaled(n, s) for s in ({"factor": 2}, {"factor": 3})],
    "lists": lambda: [lambda n, s=s: n in s for s in ([7], [8])],
    "dataclasses": lambda: [lambda n, s=s: n * s.factor for s in (Settings(2), Settings(3))],
    "decimals": lambda: (times(Decimal(2)), times(Decimal(3))),
    "wrappers": lambda: (double, plus(double, 1)),
    "wrapped lambdas": lambda: (plus(lambda n: n, 1), plus(lambda n: -n, 1)),
    "cached": lambda: (functools.cache(double), functools.cache(triple)),
    "partials": lambda: [functools.partial(operator.mul, k) for k in (2, 3)],
    "keywords": lambda: [functools.partial(scaled, settings={"factor": k}) for k in (2, 3)],
    "methods": lambda: (Scale(2).__call__, Scale(3).__call__),
    "instances": lambda: (Scale(2), Scale(3)),
    "built-ins": lambda: (math.sqrt, math.exp),
    "built-in methods": lambda: ("a{}".format, "b{}".format),
}


@pytest.mark.parametrize("pair", PAIRS)
def test_each_function_finds_only_its_own_result_after_reopening(tmp_path, pair):
    for which, hits in (0, 0), (1, 0), (1, 1), (0, 1):
        function = PAIRS[pair]()[which]
        with velocity.open(tmp_path) as db:
            cached = db.memoize(function, collection="results")
            assert cached(7) == function(7)
            assert cached.cache_info().hits == hits


def test_closures_over_different_mutable_objects(db):
    def lookup(table):
        return db.memoize(lambda key: table[key], collection="results")

    prices, counts = {}, {}
    price, stock, price_again = lookup(prices), lookup(counts), lookup(prices)
    prices["tea"], counts["tea"] = 250, 3
    assert (price("tea"), stock("tea"), price_again("tea")) == (250, 3, 250)
    assert price_again.cache_info().hits == 1


def test_functions_that_capture_each_other(db):
    def is_even(n):
        return n == 0 or is_odd(n - 1)

    def is_odd(n):
        return n != 0 and is_even(n - 1)

    assert db.memoize(is_odd, collection="results")(7)
    assert not db.memoize(is_even, collection="results")(7)


def test_coroutines_with_the_same_key(db):
    @db.memoize(collection="results", key=str)
    async def is_active(user):
        return True

    @db.memoize(collection="results", key=str)
    async def is_admin(user):
        return False

    assert (run_async(is_active(7)), run_async(is_admin(7))) == (True, False)


def test_changing_state_does_not_make_another_function(db):
    arguments = []
    calls = 0
    for _ in range(3):

        @db.memoize(collection="results")
        def factorial(n):
            nonlocal calls
            calls += 1
            arguments.append(n)
            return n * factorial(n - 1) if n else 1

        assert (factorial(2), calls, arguments) == (2, 3, [2, 1, 0])


def test_the_id_of_a_result_is_stable():
    namespace = {"__name__": "shop"}
    exec("def price(article, currency='EUR', day=None): return 3", namespace)
    with velocity.open() as db:
        db.memoize(namespace["price"], collection="results")("tea")
        assert list(db["results"]) == ["fca6fabd238890cc98af05db/2:('tea',)"]


SCRIPT = """
import velocity
with velocity.open("data") as db:
    @db.memoize(collection="results")
    def compute(n, colours=frozenset(["red", "green", "blue"])):
        return {result}
    print(compute(7), compute.cache_info().hits)
"""


@pytest.mark.slow
def test_scripts_with_functions_of_the_same_name(tmp_path):
    def run(*arguments):
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        command = [sys.executable, *arguments]
        return subprocess.check_output(
            command, cwd=tmp_path, env=environment, text=True, timeout=DEADLINE
        ).strip()

    (tmp_path / "one.py").write_text(SCRIPT.format(result=1))
    (tmp_path / "two.py").write_text(SCRIPT.format(result=2))
    assert [run("one.py"), run("two.py")] == ["1 0", "2 0"]
    assert [run("one.py"), run("-m", "two"), run("-c", "import one")] == ["1 1", "2 1", "1 1"]
    assert [run("-c", SCRIPT.format(result=n)) for n in (3, 4, 3)] == ["3 0", "4 0", "3 1"]


def test_a_result_without_a_tag_is_a_miss(db):
    db.create_collection("results").put("(1,)", {"result": "of any function"})
    assert db.memoize(double, collection="results")(1) == 2
