"""Malformed documents in a log with valid checksums.

Open does not validate bodies (`verify` does). Readers that assumed a valid body read out of bounds,
or reported an uninitialized error.
"""

import pytest

from support.crash.hostile import HostileLog
from velocity import CorruptionError

UNKNOWN_NAME = b"\xe0\xd4\x03"  # a name number that is not in the dictionary
UNKNOWN_FIELD = b"\x01" + UNKNOWN_NAME + b"\xa0"


def of_object(body):
    """The body of a document whose field n1 is an object of this body."""
    return b"\x01\x02\x13" + bytes([len(body)]) + body


@pytest.fixture
def log(tmp_path):
    return HostileLog(tmp_path, ["n0", "n1"])


@pytest.fixture(params=["memory-first", "persistent"])
def mode(request):
    return request.param


def test_column_with_an_unknown_name_number(log, mode):
    """The column lookup read past the end of its array."""
    with log.open([UNKNOWN_FIELD], mode) as data:
        assert data.column("n1").mask.tolist() == [True]
        assert [column.name for column in data._columns(None)] == ["_id"]


def test_column_with_invalid_utf8(log, mode):
    """No space was reserved for invalid lead bytes, and a truncated character was read past the end
    of the string."""
    with log.open(
        [b"\x01\x02\x48" + b"\x80" * 8, b"\x01\x02\x41\xf0", b"\x01\x02\x44\xf7\xbf\xbf\xbf"], mode
    ) as data:
        assert set(data.column("n1").tolist()) <= {"", "\0", "\ufffd"}


def test_comparison_with_an_unknown_name_number(log, mode):
    """The name was read out of bounds."""
    with log.open(
        [of_object(UNKNOWN_FIELD), of_object(UNKNOWN_FIELD[:-1] + b"\xa1")], mode
    ) as data:
        assert len(data.find({"n1": {"$gte": {"a": 1}}})) == 2
        with pytest.raises(ValueError, match="malformed"):
            data.aggregate([{"$group": {"_id": None, "least": {"$min": "$n1"}}}])


def test_strict_schema_with_an_unknown_name_number(log, mode):
    """The name for the error message was read out of bounds, and the error was uninitialized."""
    with (
        log.open([UNKNOWN_FIELD], mode) as data,
        pytest.raises(CorruptionError, match="a document is corrupt"),
    ):
        data.evolve({"name": "s", "strict": True, "fields": {"n0": {"type": "INT"}}})


READERS = {
    "index": lambda data: data.create_index(["n1"]),
    "sort": lambda data: data.find(sort=["n1"]),
    "group": lambda data: data.aggregate([{"$group": {"_id": "$n1"}}]),
}


@pytest.mark.parametrize("reader", READERS)
def test_key_with_an_unknown_name_number_raises_corruption_error(log, mode, reader):
    """The error was uninitialized, or wrongly reported out of memory."""
    with log.open([of_object(UNKNOWN_FIELD)], mode) as data:
        with pytest.raises(CorruptionError, match="a document is corrupt"):
            READERS[reader](data)
        assert data.put("whole", {"n1": 1}) == 1


UNKNOWN_TAG = b"\x02\x01\x19\x00\x02\x91"  # n0 has the first unassigned tag, and n1 is 1
TOTAL = {"$group": {"_id": None, "n": {"$sum": "$n1"}}}
SEARCHERS = READERS | {
    "count": lambda data: data.count({"n1": 1}),
    "find": lambda data: data.find({"$or": [{"n1": 1}, {"n1.n0": 1}]}),
    "by id": lambda data: data.find_one({"_id": "d0", "n1": 1}),
    "top": lambda data: data.find(sort=["-n1"], limit=1),
    "column": lambda data: data.column("n1"),
    "sum": lambda data: data.aggregate([TOTAL]),
    "sum by id": lambda data: data.aggregate([{"$match": {"_id": "d0"}}, TOTAL]),
    "swap": lambda data: data.compare_and_swap("d0", {"n1": 1}, {}),
    "swap if missing": lambda data: data.compare_and_swap("d0", {"n1": None}, {}, replace=True),
    "delete": lambda data: data.delete_where({"n1": {"$exists": False}}),
}


@pytest.mark.parametrize("reader", SEARCHERS)
def test_unknown_tag_is_an_error(log, mode, reader):
    """The fields from that tag on counted as missing."""
    with log.open([UNKNOWN_TAG, *[b"\x01\x02\x90"] * 200], mode) as data:
        for _ in range(3):  # repeated calls use cached columns
            with pytest.raises(CorruptionError, match="a document is corrupt"):
                SEARCHERS[reader](data)
        assert data.delete("d0")
        SEARCHERS[reader](data)


def test_field_after_an_unknown_tag_is_not_missing(log, mode):
    with log.open([UNKNOWN_TAG], mode) as data, pytest.raises(ValueError, match="unknown type tag"):
        data["d0"].get("n1")


def test_unknown_tag_is_not_indexed_as_null(tmp_path, mode):
    log = HostileLog(tmp_path, ["n0", "n1"], index="n1")
    with (
        pytest.raises(CorruptionError, match="unknown type"),
        log.open([UNKNOWN_TAG], mode) as data,
    ):
        data.count({"n1": 1})
