"""A lost or garbled unsynced log tail is truncated and reported. All synced data survives."""

import pytest

from support.crash.files import cut, flip, image, overwrite, segments, used_size
from support.crash.history import History, perform
from support.store import Store, contents

FLUSHED, AFTER = 60, 40


@pytest.fixture
def crash(durable):
    """Return (store, crash image, last segment's name, its flushed size, its final size)."""
    db = durable.open(flush_interval=3600)  # only flush() syncs
    history = History("torn")
    for name in history.models:
        db.create_collection(name)
    for _ in range(FLUSHED):
        perform(db, history.step())
    db.flush()
    assert db.stats().durable_sequence == db.stats().sequence
    flushed = used_size(segments(durable.path)[-1])
    for _ in range(AFTER):
        perform(db, history.step())
    assert db.stats().durable_sequence < db.stats().sequence
    directory = image(durable.path, durable.path.parent / "crashed")
    last = segments(directory)[-1]
    return durable, directory, last.name, flushed, used_size(last)


def places(flushed, size, count=12):
    return sorted({(flushed + (size - flushed) * n // count) // 8 * 8 for n in range(count + 1)})


def attempt(crash, damage):
    """Open a copy after damage(last segment). Return (steps recovered, health check text)."""
    durable, directory, name, _, _ = crash
    store = Store(durable.mode, image(directory, directory.parent / "copy"))
    damage(store.path / name)
    with store.open() as db:
        found = {each: contents(db[each]) for each in db.list_collections()}
        steps = History("torn").find(found, FLUSHED, FLUSHED + AFTER)
        checks = db.health().checks
        db.put("one", "after", {"n": 1})
    with store.open() as db:  # writes after the truncation survive
        assert db["one"]["after"].fields == {"n": 1}
        db.delete("one", "after")
        assert {each: contents(db[each]) for each in db.list_collections()} == found
        assert db.health().ok, db.health().checks
    store.close()
    store.verify()
    return steps, " ".join(checks.values())


def test_intact_tail_is_recovered(crash):
    steps, reported = attempt(crash, lambda path: None)
    assert steps == FLUSHED + AFTER
    assert "torn" not in reported


def test_truncated_tail_recovers_a_prefix(crash):
    *_, flushed, size = crash
    kept = []
    for place in places(flushed, size):
        steps, _ = attempt(crash, lambda path, place=place: cut(path, place))
        kept.append(steps)
    assert kept == sorted(kept)
    assert (kept[0], kept[-1]) == (FLUSHED, FLUSHED + AFTER)
    assert len(set(kept)) > 4


def test_truncation_inside_a_frame_is_reported(crash):
    *_, flushed, size = crash
    steps, reported = attempt(crash, lambda path: cut(path, size - 8))
    assert FLUSHED <= steps < FLUSHED + AFTER
    assert "torn tail" in reported


def test_zeroed_tail_recovers_a_prefix(crash):
    *_, flushed, size = crash
    kept = []
    for place in places(flushed, size, 6):
        steps, _ = attempt(
            crash, lambda path, place=place: overwrite(path, place, bytes(size - place))
        )
        kept.append(steps)
    assert kept == sorted(kept)
    assert kept[0] == FLUSHED


def test_garbled_tail_is_reported(crash):
    *_, flushed, size = crash
    for place in places(flushed, size, 8)[:-1]:
        garbage = bytes((place + n * 37) % 255 + 1 for n in range(min(64, size - place)))
        steps, reported = attempt(
            crash, lambda path, place=place, garbage=garbage: overwrite(path, place, garbage)
        )
        assert FLUSHED <= steps < FLUSHED + AFTER
        assert "torn tail" in reported


def test_pages_written_out_of_order(crash):
    """Only the first unsynced page is missing. The frames after it must not be served."""
    *_, flushed, size = crash
    steps, _ = attempt(crash, lambda path: overwrite(path, flushed, bytes(64)))
    assert steps == FLUSHED


def test_bit_flip_in_the_tail_is_reported(crash):
    *_, flushed, size = crash
    for place in places(flushed, size, 10)[:-1]:
        steps, reported = attempt(crash, lambda path, place=place: flip(path, place + 1, 2))
        assert FLUSHED <= steps < FLUSHED + AFTER
        assert "torn tail" in reported


def test_garbage_after_the_last_frame_loses_nothing(crash):
    *_, size = crash
    steps, _ = attempt(crash, lambda path: overwrite(path, size, b"\x7f" * 100))
    assert steps == FLUSHED + AFTER
