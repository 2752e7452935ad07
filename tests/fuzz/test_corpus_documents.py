"""Replays the corpus of the document targets as documents in a log with valid checksums.

For any bytes, opening and querying either succeed or report a malformed document. The fuzz targets
check each reader in more detail (tests/fuzz/*.c, `make fuzz`).
"""

from contextlib import suppress

import pytest
from fuzz import corpus_file

from support.crash.hostile import HostileLog
from support.fuzz_input import Input, names_of
from velocity import CorruptionError, QueryError, SchemaError
from velocity._core.engine import DeclinedError, Evaluator
from velocity._core.filter import Filter
from velocity.py.language.native.program import ACCUMULATORS

NAMES = [f"n{n}" for n in range(64)]
REFUSED = (ValueError, CorruptionError)  # raised for a malformed body


def decoded(data):
    """The documents that can be decoded, by id."""
    documents = {}
    for id in data:
        with suppress(*REFUSED):
            documents[id] = data[id].to_dict()
    return documents


def valid(bodies):
    """Yield the ids of the bodies that pass validation."""
    codec = names_of(len(NAMES))
    for number, body in enumerate(bodies):
        with suppress(ValueError):
            codec.validate(body)
            yield f"d{number}"


def filter(log, input):
    """A valid document matches in the database exactly if its decoded fields match."""
    input.byte()
    bodies = [input.body(), input.body()]
    with log.open(bodies) as data:
        documents = {id: data[id].to_dict() for id in valid(bodies)}
        fields = [item for fields in documents.values() for item in list(fields.items())[:4]]
        for name, value in [*fields, ("n1", 1), ("n9.n1", "x"), ("x1", None)]:
            for condition in (
                value,
                {"$gte": value},
                {"$in": [value, 1]},
                {"$not": {"$lt": value}},
                {"$type": "string"},
                {"$regex": "a"},
                {"$elemMatch": {"$ne": value}},
            ):
                try:
                    alone = Filter({name: condition})
                except QueryError:
                    continue
                with suppress(*REFUSED):  # a regex on invalid UTF-8
                    found = {document.id for document in data.find({name: condition})}
                    assert found & documents.keys() == {
                        id for id in documents if alone.matches(documents[id])
                    }
        return len(documents) == len(bodies)


def keys(log, input):
    """A query returns the same documents with and without an index."""
    input.byte()
    count = input.byte() % 4 + 1
    paths = [input.path() for _ in range(count)]
    bodies = [input.body(), input.body()]
    with log.open(bodies, "memory-first") as data:
        with suppress(SchemaError, *REFUSED):
            before = {document.id for document in data.find({paths[0]: {"$gte": 0}})}
            data.create_index(list(dict.fromkeys(paths)))
            assert {document.id for document in data.find({paths[0]: {"$gte": 0}})} == before
        return len(decoded(data)) == len(bodies)


def columns(log, input):
    input.byte()
    count = input.byte() & 3
    paths = [input.path() for _ in range(count)]
    bodies = [input.body(), input.body()]
    with log.open(bodies, "memory-first") as data:
        documents = decoded(data)
        for path in [*paths, *NAMES[:40]]:
            with suppress(*REFUSED):
                assert len(data.column(path)) == len(bodies)
        with suppress(*REFUSED):
            data.to_arrow(paths or None)
        with suppress(*REFUSED):
            assert sorted(data._columns(None)[0].objects()) == sorted(data)
        return len(documents) == len(bodies)


def group(log, input):
    input.byte()
    shape = input.byte()
    paths = [input.path() for _ in range(shape & 3)]
    fields = [(ACCUMULATORS[1 + input.byte() % 8], input.path()) for _ in range(shape >> 3 & 7)]
    bodies = [input.body(), input.body()]
    names = {f"k{n}": f"${path}" for n, path in enumerate(paths)}
    totals = {f"f{n}": {op: f"${path}"} for n, (op, path) in enumerate(fields)}
    key = names if shape & 4 or len(paths) > 1 else f"${paths[0]}" if paths else None
    with log.open(bodies, "memory-first") as data:
        documents = decoded(data)
        with suppress(*REFUSED):
            groups = data.aggregate([{"$group": {"_id": key, "count": {"$sum": 1}, **totals}}])
            assert sum(one["count"] for one in groups) == len(bodies)
        return len(documents) == len(bodies)


def sort(log, input):
    input.byte()
    shape = input.byte()
    paths = ["-" * (shape >> (2 + n) & 1) + input.path() for n in range((shape & 3) % 3 + 1)]
    bodies = [input.body(), input.body()]
    with log.open(bodies) as data:
        documents = decoded(data)
        with suppress(*REFUSED):
            assert len(list(data.find(sort=paths))) == len(bodies)
        return len(documents) == len(bodies)


def program(log, input):
    input.byte()
    bodies = [input.body(), input.body()]
    with log.open(bodies) as data, suppress(*REFUSED, DeclinedError):
        documents = [data[id] for id in data]
        evaluator = Evaluator(data, input.rest(), [Filter({"v": {"$exists": True}})], [b"n0"])
        evaluator.join(0, documents)
        assert 1 <= evaluator.add(documents)[0] <= 2
        return True
    return False


TARGETS = [filter, keys, columns, group, sort, program]


@pytest.fixture(scope="module")
def log(tmp_path_factory):
    return HostileLog(tmp_path_factory.mktemp("log"), NAMES)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::velocity.UsageWarning")
@pytest.mark.parametrize("target", TARGETS, ids=lambda target: target.__name__)
def test_corpus_has_valid_and_malformed_documents(target, log):
    """The corpus must have inputs whose two documents both decode, and inputs where one
    does not."""
    whole = [target(log, Input(data)) for data in corpus_file.read(target.__name__).values()]
    assert any(whole)
    assert not all(whole)
