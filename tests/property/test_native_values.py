"""The core's decimals, dates and naive datetimes agree with Python's."""

import decimal
import random
from bisect import bisect_left, bisect_right
from datetime import UTC, date, datetime, time, timedelta
from decimal import Context, Decimal
from itertools import pairwise

import pytest

from support.numbers import boundary_numbers, negated
from velocity import SchemaError
from velocity._core.codec import Codec, SchemaCheck, encode_scalar
from velocity._core.document import order_key
from velocity._core.engine import AFTER
from velocity._core.filter import value_order

INT, FLOAT, DECIMAL, DATE, NAIVE_TIME = 1, 2, 8, 9, 10  # schema types
CODEC = Codec()


@pytest.fixture(params=range(2))
def rng(request):
    return random.Random(request.param)


def stored(value):
    body = CODEC.encode({"v": value})
    CODEC.validate(body)
    return CODEC.decode(body)["v"]


def converted(value, kind):
    check = SchemaCheck(CODEC, (False, [("v", kind, True)]))
    return CODEC.decode(check.fit(CODEC.encode({"v": value})))["v"]


def random_decimal(rng):
    digits = rng.randrange(10 ** rng.choice((1, 4, 18, 19, 34))) * rng.choice((1, -1))
    return Decimal(f"{digits}E{rng.choice((-128, -30, -4, -2, -2, 0, 3, 127))}")


def naive_times(rng):
    span = (datetime.max - datetime.min) // timedelta(microseconds=1)
    times = [datetime.min + timedelta(microseconds=rng.randrange(span)) for _ in range(300)]
    dates = [date.min, date.max, date(1969, 12, 31), *(each.date() for each in times)]
    return [datetime.max, *times, *dates, *map(midnight, dates)]


def midnight(value):
    return value if isinstance(value, datetime) else datetime.combine(value, time())


@pytest.mark.parametrize(
    ("value", "encoding", "key"),
    [
        (Decimal("2.00"), "15fec800000000000000", "2904"),
        (Decimal("19.99"), "15fecf07000000000000", f"2927c033fd70a3d70a3d{'ff' * 9}0081146400"),
        (Decimal(2**64), "1600" + "00" * 8 + "01" + "00" * 7, "31c3f0000000000000"),
        (date(1970, 1, 2), "1701000000", "78800000141dd76000"),
        (datetime(1969, 12, 31, 23, 59, 59, 999999), "18" + "ff" * 8, "787f" + "ff" * 7),
    ],
)
def test_stored_bytes_never_change(value, encoding, key):
    assert (encode_scalar(value).hex(), order_key(value).hex()) == (encoding, key)


def test_values_keep_their_type_and_scale(rng):
    for value in [*naive_times(rng), *(random_decimal(rng) for _ in range(2000))]:
        assert repr(stored(value)) == repr(value)
    assert repr(stored(Decimal("-0.00"))) == "Decimal('0.00')"
    assert stored(datetime(2026, 10, 25, 2, 30, fold=1)).fold == 0


def test_context_and_subclass_formatting_are_ignored():
    class Price(Decimal):
        def __str__(self):
            return "1"

    signals = list(decimal.DefaultContext.traps)
    with decimal.localcontext(Context(2, Emax=3, capitals=0, traps=signals)):
        assert stored(Price("1.2345E+20")).as_tuple() == (0, (1, 2, 3, 4, 5), 16)


@pytest.mark.parametrize(
    "text", ["NaN", "sNaN", "-Inf", "1" * 35, "1E+128", "1E-129", "1E+4294967296"]
)
def test_unstorable_decimal_is_rejected(text):
    with pytest.raises(SchemaError, match=r"v\[0\]: decimals must be finite"):
        stored([Decimal(text)])


def test_numbers_compare_exactly(rng):
    numbers = sorted(boundary_numbers(rng, 20))
    for a, b in [*pairwise(numbers), *pairwise(rng.sample(numbers, 2000))]:
        assert value_order(a, b) == -value_order(b, a) == (a > b) - (a < b), (a, b)
        assert CODEC.equal(CODEC.encode({"v": a}), CODEC.encode({"v": b})) == (a == b)


def check_ranges(values, key, descending, comparable=lambda value: value):
    """Check that the range of each key has exactly the index entries of the equal values."""
    ordered = sorted(map(comparable, values))
    keys = [key(each, descending) for each in values]
    entries = sorted(each + hash for each in keys for hash in (bytes(8), b"\xff" * 8))
    for value, own in zip(map(comparable, values), keys, strict=True):
        low, high = bisect_left(ordered, value), bisect_right(ordered, value)
        if descending:
            low, high = len(values) - high, len(values) - low
        found = bisect_left(entries, own), bisect_left(entries, own + AFTER)
        assert found == (2 * low, 2 * high), value


@pytest.mark.parametrize("descending", [False, True])
def test_keys_have_the_order_of_values(rng, descending):
    few = boundary_numbers(rng, 0)
    check_ranges(boundary_numbers(rng, 20), order_key, descending)
    check_ranges([rng.choices(few, k=rng.randrange(4)) for _ in range(2000)], order_key, descending)
    check_ranges(naive_times(rng), order_key, descending, midnight)
    check_ranges(
        [rng.choices(few, k=2) for _ in range(2000)],
        lambda pair, down: order_key(pair[0], down) + order_key(pair[1], not down),
        descending,
        lambda pair: (pair[0], negated(pair[1])),
    )


def test_naive_times_follow_all_aware_ones():
    latest = datetime.max.replace(tzinfo=UTC)
    assert value_order(latest, date.min) == -1
    assert order_key(latest) < order_key(date.min)


def test_increment_is_exact_or_declined(rng):
    for _ in range(3000):
        a, b = rng.sample([random_decimal(rng), random_decimal(rng), rng.randrange(-9, 9)], 2)
        body = CODEC.edit(CODEC.encode({"v": a}), CODEC.encode_edits({"$inc": {"v": b}}))
        exact = Context(400).add(a, b)
        if len(exact.as_tuple().digits) > 34:
            assert body is None
        else:
            assert repr(CODEC.decode(body)["v"]) == repr(exact)


def test_multiplication_of_a_field_rounds_half_to_even(rng):
    for _ in range(1000):
        fields = rng.choice([{}, {"v": Decimal(f"{rng.randrange(10**34)}E-9")}, {"v": 3}])
        factor = Decimal(rng.choice(["1.25", "0.5", "1.0375"]))
        body = CODEC.edit(CODEC.encode(fields), CODEC.encode_edits({"$mul": {"v": factor}}))
        expected = Context(34).multiply(fields.get("v", 0), factor)
        assert repr(CODEC.decode(body)["v"]) == repr(expected)


def test_schema_converts_floats_through_repr(rng):
    floats = [0.0, 100.0, 1e15, 1e16, 1e-5, *(2.0**power for power in range(-300, 400))]
    floats += [round(rng.uniform(-1e4, 1e4), rng.randrange(16)) for _ in range(1000)]
    for each in floats:
        assert repr(converted(each, DECIMAL)) == repr(Decimal(repr(each)))


@pytest.mark.parametrize(
    ("value", "kind", "expected"),
    [
        ("+.50", DECIMAL, Decimal("0.50")),
        ("-19.90e1", DECIMAL, Decimal("-199.0")),
        (7, DECIMAL, Decimal(7)),
        (Decimal("7.00"), INT, 7),
        (Decimal("0.50"), FLOAT, 0.5),
        ("1926-03-01", DATE, date(1926, 3, 1)),
        (datetime(2026, 3, 1), DATE, date(2026, 3, 1)),
        ("2026-03-01 08:30:00.250000000", NAIVE_TIME, datetime(2026, 3, 1, 8, 30, 0, 250000)),
        (date(2026, 3, 1), NAIVE_TIME, datetime(2026, 3, 1)),
    ],
)
def test_schema_converts_losslessly(value, kind, expected):
    assert repr(converted(value, kind)) == repr(expected)


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        (DECIMAL, ["", ".", "1e", "1,5", "+-1", "NaN", "1" * 35, 1e300, float("inf"), True]),
        (INT, [Decimal("7.5"), Decimal(2**63)]),
        (FLOAT, [Decimal("0.1")]),
        (DATE, ["2026-02-30", "2026-03-01T00:00:01", datetime(1926, 3, 1, 1), 5]),
        (NAIVE_TIME, ["2026-03-01T08:30:00Z", "2026-03-01T08:30:00.0000001"]),
        (NAIVE_TIME, [datetime(2026, 3, 1, tzinfo=UTC)]),
    ],
)
def test_schema_rejects_lossy_conversion(kind, values):
    for value in values:
        with pytest.raises(SchemaError, match="field 'v' must be"):
            converted(value, kind)
