"""A lock-free write that is held after any step delays nobody, and takes effect exactly once."""

import random
import threading
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor, wait
from typing import NamedTuple

import pytest

import velocity
from support.crash.files import segments, used_size
from support.lock_free import (
    MODES,
    PLACES,
    UNDECIDED,
    Counter,
    Pauses,
    lock_free_commits,
    lock_free_share,
    warm_up,
)
from support.suspension import without_waiting
from support.threads import run_threads
from support.waiting import DEADLINE, eventually, repeat_until

each_place = pytest.mark.parametrize(("mode", "step"), PLACES)


@pytest.fixture
def pauses():
    with Pauses() as pauses:
        yield pauses


@pytest.fixture
def counter(db, users):
    counter = Counter(users, "a")
    warm_up(db, counter.increment)
    return counter


def assert_counted(store, *counters):
    """Every acknowledged increment is stored, and no other."""
    expected = [each.acknowledged for each in counters]
    assert [each.read() for each in counters] == expected
    if store.durable:
        users = store.reopen()["users"]
        assert [each.read(users) for each in counters] == expected


@each_place
def test_other_writers_continue_without_the_lock(store, db, counter, pauses, step):
    with pauses.held(counter.increment, step) as held:
        before = counter.acknowledged
        share = without_waiting(lambda: lock_free_share(db, lambda _: counter.increment(), 2000))
        assert share > 0.5
    assert held.result(0) == before + (2002 if step in UNDECIDED else 2)
    assert_counted(store, counter)


@each_place
def test_the_next_writer_finishes_the_commit(store, counter, pauses, step):
    with pauses.held(counter.increment, step):
        expected = counter.acknowledged + (2 if step in UNDECIDED else 3)
        assert without_waiting(counter.increment) == expected
        assert counter.read() == expected - 1
    assert_counted(store, counter)


@each_place
def test_only_one_swap_wins(users, counter, pauses, step):
    def swap(owner):
        version = users["a"].version
        return lambda: users.compare_and_swap("a", value={"text": owner}, expected_version=version)

    rival = []

    def first():
        rival[:] = [swap("second")]
        return swap("first")()

    with pauses.held(first, step) as held:
        second = without_waiting(rival[0])
    assert second.success == (step in UNDECIDED) != held.result(0).success
    assert users["a"]["text"] == ("second" if second.success else "first")


@each_place
def test_across_a_resize(store, users, counter, pauses, step):
    with pauses.held(counter.increment, step):
        without_waiting(lambda: users.put_many((str(n), {}) for n in range(10_000)))
        without_waiting(lambda: [counter.increment() for _ in range(50)])
    assert len(users) == 10_001
    assert_counted(store, counter)


@each_place
def test_across_an_opening_snapshot(store, db, counter, pauses, step):
    with pauses.held(counter.increment, step):
        snapshot = without_waiting(db.snapshot)
        expected = counter.acknowledged + (step not in UNDECIDED)
        assert counter.read(snapshot["users"]) == counter.read() == expected
    counter.increment()
    assert counter.read(snapshot["users"]) == expected
    assert_counted(store, counter)


@each_place
def test_reads_of_several_documents_see_one_state(users, counter, pauses, step):
    with pauses.held(counter.increment, step):
        first, again = without_waiting(lambda: users.get_many(["a", "a"]))
        assert first.version == again.version
        assert without_waiting(lambda: users.count({"n": {"$gte": first["n"]}})) == 1


@each_place
def test_across_a_delete(users, counter, pauses, step):
    with pauses.held(lambda: users.replace("a", {"n": -1}), step) as held:
        assert without_waiting(lambda: users.delete("a"))
    assert isinstance(held.exception(0), velocity.NotFoundError) == (step in UNDECIDED)
    assert "a" not in users


@each_place
def test_across_a_new_index(users, counter, pauses, step):
    with pauses.held(counter.increment, step):
        without_waiting(lambda: users.create_index("n"))
    assert [each.id for each in users.find({"n": counter.acknowledged})] == ["a"]


@each_place
def test_a_replaced_schema_outlives_the_writer(db, users, counter, pauses, step):
    users.evolve({"fields": {"n": "int", "text": "string"}})
    warm_up(db, counter.increment)
    fields = {"n": "int", "text": "string", "note": "string"}
    with ThreadPoolExecutor(1) as thread:
        with pauses.held(counter.increment, step):
            evolved = thread.submit(users.evolve, {"fields": fields})
            assert not wait([evolved], timeout=0.05).done
        evolved.result(DEADLINE)
    assert counter.read() == counter.acknowledged


@each_place
@pytest.mark.parametrize("end", ["drop", "close"])
def test_a_drop_or_a_close_waits_for_the_writer(store, db, counter, pauses, step, end):
    call = db.close if end == "close" else lambda: db.drop_collection("users")

    def has_begun():
        try:
            counter.read()
        except velocity.DatabaseClosedError, velocity.NotFoundError:
            return True

    with ThreadPoolExecutor(1) as thread:
        with pauses.held(counter.increment, step) as held:
            ended = thread.submit(call)
            eventually(has_begun)
            assert not ended.done()
        ended.result(DEADLINE)
    if error := held.exception(0):
        assert step in UNDECIDED
        assert isinstance(error, (velocity.DatabaseClosedError, velocity.NotFoundError))
    if store.durable and end == "close":
        assert counter.read(store.reopen()["users"]) == counter.acknowledged


@pytest.mark.parametrize(("mode", "step"), [p for p in PLACES if p[0] != "memory-only"])
def test_across_a_segment_roll(small_segments, store, db, users, counter, pauses, step):
    """The held writer stores its frame to a segment that has been sealed in the meantime."""
    other = Counter(users, "b", padding=2000)
    with pauses.held(counter.increment, step):
        first = segments(store.path)[-1]
        without_waiting(lambda: [other.increment() for _ in range(40)])
        assert segments(store.path)[-1] != first
        eventually(lambda: first.stat().st_size == used_size(first))
        without_waiting(db.flush)
    assert_counted(store, counter, other)


@pytest.mark.parametrize(
    ("mode", "step"),
    [(mode, "help") for mode in MODES] + [p for p in PLACES if p[1] in ("body", "begin", "slot")],
)
def test_a_late_helper_changes_nothing(store, db, users, counter, pauses, step):
    """In the meantime, the descriptor and the writers' blocks are reused many times."""
    other = Counter(users, "b")
    warm_up(db, other.increment)
    store.flush()
    for _ in repeat_until(lambda: is_late_helper_held(pauses, counter, other, step)):
        pass
    assert_counted(store, counter, other)


def is_late_helper_held(pauses, counter, other, step) -> bool:
    """Returns False if a background thread has finished the first commit before the helper."""
    reached, resume = threading.Event(), threading.Event()

    def help_late():
        helps = []

        def hold(current):
            helps.append(current)
            if "help" in helps and current == step and not reached.is_set():
                reached.set()
                resume.wait(2 * DEADLINE)

        with pauses.calling(hold):
            other.increment()

    with ThreadPoolExecutor(1) as thread:
        try:
            with pauses.held(counter.increment, "decide"):
                helper = thread.submit(help_late)
                eventually(lambda: reached.is_set() or helper.done(), every=0.0005)
            without_waiting(lambda: [counter.increment() for _ in range(3000)])
        finally:
            resume.set()
        helper.result(DEADLINE)
    return reached.is_set()


class Call(NamedTuple):
    begin: int
    end: int
    version: int
    value: tuple
    wrote: bool


def assert_linearizable(calls: list[Call]) -> None:
    """The versions of one document order its calls: each write, and then the reads of it."""
    writes = sorted((call for call in calls if call.wrote), key=lambda call: call.version)
    assert [call.version for call in writes] == list(range(1, len(writes) + 1))
    latest_begin = 0
    for call in sorted(calls, key=lambda call: (call.version, not call.wrote, call.begin)):
        assert call.value == writes[call.version - 1].value
        assert call.end >= latest_begin, call
        latest_begin = max(latest_begin, call.begin)


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("seed", [1], indirect=True)
def test_histories_are_linearizable(db, users, pauses, seed):
    """The threads give way to each other after random steps, also with the GIL."""
    histories, now = defaultdict(list), time.monotonic_ns
    for id in "abc":
        histories[id].append(Call(0, 0, users.put(id, {"v": [0]}), (0,), True))

    def act(chance, id, value):
        kind, found = chance.random(), users[id]
        if kind < 0.3:
            return found.version, found["v"], False
        if kind < 0.6:
            return users.put(id, {"v": value}), value, True
        swap = users.compare_and_swap(id, {"v": found["v"]}, {"v": value})
        assert not swap.success or swap.version == found.version + 1
        return swap.version, swap.current_value["v"], swap.success

    def work(thread):
        chance = random.Random(f"{seed} {thread}")
        with pauses.calling(lambda _: chance.random() < 0.1 and time.sleep(0)):
            for turn in range(1500):
                id, begin = chance.choice("abc"), now()
                version, value, wrote = act(chance, id, [thread, turn])
                histories[id].append(Call(begin, now(), version, tuple(value), wrote))
                if turn % 300 == 299:
                    users.put(f"{thread}-{turn}", {})

    run_threads(work, 4)
    assert lock_free_commits(db) > 500
    for calls in histories.values():
        assert_linearizable(calls)


def test_the_check_finds_a_stale_read():
    calls = [Call(0, 1, 1, (1,), True), Call(2, 3, 2, (2,), True), Call(4, 5, 1, (1,), False)]
    with pytest.raises(AssertionError):
        assert_linearizable(calls)
