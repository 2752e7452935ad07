"""Cold reads from compacted segments whose blocks are stored uncompressed."""

import os
import random

import pytest

from support.crash.files import flip, segments
from velocity import CorruptionError

pytestmark = pytest.mark.parametrize("gaps", [False, True], ids=["dense", "gaps"])

HEADERS = 48  # bytes before a value that include the headers of its operation and record


def compacted(store, values, gaps):
    """Store the values and compact them. Return the database and the values that remain, by id."""
    db = store.open(cache_size=1)
    items = db.create_collection("items")
    expected = {f"{n:04}": value for n, value in enumerate(values)}
    items.put_many((id, {"data": value}) for id, value in expected.items())
    for id in list(expected)[:: 3 if gaps else len(expected)]:
        del items[id], expected[id]
    db.compact()
    return db, expected


def unreadable(db, expected):
    """Return the ids whose reads report corruption. All other reads must be correct."""
    items, failed = db["items"], set()
    for ids in [*([id] for id in expected), list(expected), list(expected)[::2]]:
        for read in items.get_many, lambda ids: map(items.get, ids):
            db._backend.engine.evict_all()
            try:
                assert list(read(ids)) == [{"data": expected[id]} for id in ids]
            except CorruptionError:
                failed.update(ids if len(ids) == 1 else ())
    return failed


def locate(store, value):
    """Return the file that has a value as consecutive bytes, and its offset there."""
    (path,) = (path for path in segments(store.path) if value in path.read_bytes())
    return path, path.read_bytes().index(value)


@pytest.mark.parametrize("seed", [0], indirect=True)
def test_records_span_stored_and_compressed_blocks(persistent, gaps, seed):
    chance = random.Random(seed)
    sizes = [chance.randrange(limit) for limit in chance.choices([50, 3000, 20_000], k=400)]
    values = [chance.randbytes(size) + bytes(chance.choice([0, 0, 0, size])) for size in sizes]
    assert not unreadable(*compacted(persistent, values, gaps))


@pytest.mark.slow
def test_corrupt_header_never_hides_a_document(persistent, gaps):
    """Operations have 1,024 bytes, so one bit of a size or a gap can lead to a neighbor."""
    chance = random.Random(0)
    db, expected = compacted(persistent, [chance.randbytes(978) for _ in range(18)], gaps)
    for id in list(expected)[4:8]:
        path, start = locate(persistent, expected[id][:16])
        for offset in [*range(start - HEADERS, start), start + 977]:
            for bit in 2, 7:
                flip(path, offset, bit)
                assert unreadable(db, expected), (id, offset - start, bit)
                flip(path, offset, bit)
    assert not unreadable(db, expected)


def test_truncation_while_open_is_reported(persistent, gaps):
    chance = random.Random(0)
    db, expected = compacted(persistent, [chance.randbytes(9000) for _ in range(9)], gaps)
    assert not unreadable(db, expected)
    path, offset = locate(persistent, expected["0004"][4500:4516])
    intact = path.read_bytes()
    os.truncate(path, offset)
    assert unreadable(db, expected) == {id for id in expected if id >= "0004"}
    path.write_bytes(intact)
