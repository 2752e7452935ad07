"""A preallocated segment never interferes with the contents of the log."""

import random

import pytest

import velocity
from support.crash.files import image, segments
from support.store import Store, contents
from support.waiting import eventually

pytestmark = pytest.mark.slow

SIZE = 4_000  # bytes of a document


@pytest.fixture
def prepared(durable):
    """Return a database whose next segment is preallocated, and its collection."""
    db = durable.open(flush_interval=0.01)
    data = db.create_collection("data")
    fill_segment(durable, data)
    return db, data


def fill_segment(durable, data):
    """Fill most of the first 16 MiB segment, and wait for the next to be preallocated."""
    write(data, 0, 3_800)
    eventually(
        lambda: data.put("d0", {"n": 0, "data": bytes(SIZE)}) and headerless(durable.path),
        every=0.02,
    )


def write(data, first, end):
    for start in range(first, end, 100):
        data.put_many((f"d{n}", {"n": n, "data": bytes(SIZE)}) for n in range(start, start + 100))


def headerless(directory):
    """Return the segments whose header is all zeros."""
    return [path for path in segments(directory) if not has_header(path)]


def has_header(path):
    with path.open("rb") as file:
        return any(file.read(128))


def check_image(durable, data):
    """Check that a crash image taken now has all documents."""
    expected = contents(data)
    copy = image(durable.path, durable.path.parent / "copy")
    assert velocity.verify(copy).ok
    with Store(durable.mode, copy).open() as db:
        assert contents(db["data"]) == expected
    assert not headerless(copy)


def test_unused_segment_is_removed_at_close(durable, prepared):
    durable.close()
    assert not headerless(durable.path)
    assert len(durable.open()["data"]) == 3_800


def test_recovery_removes_the_unused_segment(durable, prepared):
    check_image(durable, prepared[1])


def test_writes_roll_into_the_preallocated_segment(durable, prepared):
    _, data = prepared
    ready = headerless(durable.path)[0]
    write(data, 3_800, 4_400)
    assert has_header(ready)
    check_image(durable, data)
    write(data, 4_400, 9_000)
    check_image(durable, data)


def test_manifest_stored_before_the_segment_is_used(durable):
    """The manifest must not record a higher id than the preallocated segment's.

    Otherwise recovery would discard that segment as a leftover.
    """
    db = durable.open(flush_interval=3600)
    data = db.create_collection("data")
    fill_segment(durable, data)
    ready = headerless(durable.path)[0]
    db.create_collection("other")
    write(data, 3_800, 4_400)
    assert has_header(ready)
    check_image(durable, data)


def test_oversized_batch_discards_the_preallocated_segment(durable, prepared):
    _, data = prepared
    ready = headerless(durable.path)[0]
    data.put_many((f"large{n}", {"data": bytes(SIZE)}) for n in range(2_000))
    assert not ready.exists()
    check_image(durable, data)


def test_compaction_with_a_preallocated_segment(durable, prepared):
    db, data = prepared
    for n in range(4):
        write(data, 0, 3_000)
        db.compact()
        check_image(durable, data)
        write(data, 3_000, 3_300 + n)
        check_image(durable, data)
    durable.close()
    durable.verify()
    assert contents(durable.open()["data"]).keys() == {f"d{n}" for n in range(3_800)}


def test_crash_at_any_time_loses_nothing(durable):
    """Take crash images while segments are started, preallocated and compacted."""
    db = durable.open(flush_interval=0.005)
    data = db.create_collection("data")
    chance = random.Random(3)
    for _ in range(12):
        for _ in range(chance.randrange(1, 12)):
            start = chance.randrange(0, 4_000) // 100 * 100
            write(data, start, start + 300)
        if chance.random() < 0.3:
            data.delete_many([f"d{n}" for n in range(chance.randrange(4_000))])
        check_image(durable, data)
