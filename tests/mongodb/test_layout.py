"""The layout of documents in BSON."""

from datetime import UTC, datetime, timedelta, timezone

import bson
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

import velocity
from support import strategies
from support.same import same
from velocity.py.external.primitives import Record
from velocity.py.mongodb.layout import decode_record, encode_record, encode_value, id_range

DAY = timedelta(days=1, microseconds=-1)
times = st.datetimes(timezones=st.timedeltas(-DAY, DAY).map(timezone) | st.just(UTC))
names = strategies.text | st.text("$~._\0idv5f", max_size=4) | st.sampled_from(["_id", "_v"])
values = st.recursive(
    strategies.scalars | times,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(names, inner, max_size=4),
    max_leaves=10,
)
nanoseconds = st.integers(0, 2**63 - 1)
records = st.builds(
    Record, strategies.ids, st.dictionaries(names, values, max_size=5), *[nanoseconds] * 4
)
EXTREMES = [datetime.min.replace(tzinfo=timezone(DAY)), datetime.max.replace(tzinfo=timezone(-DAY))]


def names_in(value):
    if isinstance(value, dict):
        yield from value
        value = list(value.values())
    for each in value if isinstance(value, list) else ():
        yield from names_in(each)


@settings(max_examples=150)
@given(records)
@example(Record("a", {"_v": EXTREMES, "~5f76": {"$ref": "c", "$id": 1}}, 1, 1, 1, 0))
def test_a_record_survives_bson_and_has_no_name_that_mongodb_interprets(record):
    stored = bson.decode(bson.encode(encode_record(record, 1)))
    assert same(list(decode_record(stored)), list(record))
    del stored["_id"], stored["_v"]
    for name in names_in(stored):
        assert name not in ("", "_id", "_v") and name[0] != "$" and "." not in name


@given(times, times)
@example(*EXTREMES)
@example(EXTREMES[0], EXTREMES[0] + timedelta(microseconds=1))
def test_stored_times_have_the_order_of_their_instants(first, second):
    a, b = encode_value(first), encode_value(second)
    assert (a < b, a == b) == (first < second, first == second)


EDGES = "a\x7f\x80\u07ff\u0800\ud7ff\ue000\uffff\U00010000\U0010ffff"
bounds = st.builds(
    lambda text, cut, tail: text.encode()[:cut] + bytes(tail),
    st.text(EDGES, max_size=2),
    st.integers(0, 8),
    st.lists(st.sampled_from([0, 0x80, 0xA0, 0xBF, 0xC0, 0xED, 0xF4, 0xFF]), max_size=2),
)


@settings(max_examples=150)
@given(bounds, st.none() | bounds)
def test_an_id_range_selects_by_bytes_even_if_its_bounds_are_not_utf8(low, high):
    condition = id_range(low, high)
    for id in (a + b for a in EDGES for b in ("", *EDGES)):
        selected = "$in" not in condition and condition["$gte"] <= id < condition.get(
            "$lt", id + "a"
        )
        assert selected == (low <= id.encode() and (high is None or id.encode() < high))


METADATA = {"v": 1, "c": 1, "m": 1}


@pytest.mark.parametrize(
    "stored",
    [
        {"_id": "a"},
        {"_id": "a", "_v": 1},
        {"_id": "a", "_v": METADATA, "~zz": 1},
        {"_id": "a", "_v": METADATA, "n": [bson.Decimal128("NaN")]},
        {"_id": bson.ObjectId(bytes(12)), "_v": METADATA},
    ],
)
def test_a_document_of_another_program_is_reported(stored):
    with pytest.raises(velocity.CorruptionError, match="not written by VelocityDB"):
        decode_record(stored)
