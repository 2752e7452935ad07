"""A replica's checksum and change history follow from its log alone."""

import errno
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

import velocity
from support.cluster.followers import MEMBERS, SECOND, THEN, Follower, call, create, described
from support.crash.files import cut, image, segments, used_size
from support.faults import fault
from support.pauses import paused
from support.waiting import DEADLINE, repeat_until, wait_until_set
from velocity._core import engine
from velocity._core.codec import sized_join
from velocity.py.backup.create import open_backup
from velocity.py.backup.restore import building
from velocity.py.cluster.raft.entries import CallBatch
from velocity.py.cluster.state.replica import Failure
from velocity.py.schema.definition import Schema
from velocity.py.values.clock import fixed_time
from velocity.py.wire.values import encoded

OLD = Schema().add_field("n", "int", indexed=True).add_field("m", "int", indexed=True)
NEW = Schema().add_field("n", "int", unique=True).add_field("state", "string", default="new")


def jobs(prefix, count, first=0):
    return [(f"{prefix}{n}", {"n": first + n}) for n in range(count)]


# Entries from index 2 on, as (seconds, calls). "jobs" has the number 3, and "later" 5.
SETUP = 0, [create("gone"), create("jobs", OLD), call("drop_collection", "gone", on=None)]
LOG = [
    SETUP,
    (1, [create("last"), call("drop_collection", "last", on=None)]),
    (2, [call("put", *job) for job in jobs("a", 5)] + [call("insert", "a0", {"n": 0})]),
    (3, [call("put_many", jobs("brief", 600, 1000), ttl=10), call("delete", "a1")]),
    (4, [call("evolve", NEW), call("update", "brief7", {"tags": [{"x": 1.5}]})]),
    (20, [call("put_many", jobs("b", 2500, 2000)), create("later")]),
    (21, [call("put", "z", {"n": 1}, on=("later", 5)), call("create_index", "state")]),
    (22, [call("clear"), call("put", "c", {"n": 1})]),
    (23, [
        call("put", "y", {"n": 2}, on=("later", 5)),
        call("rename_collection", "later", "renamed", on=None),
        call("put", "rejected", {"n": 3}, on=("later", 5)),
        create("later"),
        call("rename_collection", "later", "renamed", on=None),
        call("put", "x", {"n": 4}, on=("renamed", 5)),
    ]),
]  # fmt: skip


@pytest.fixture
def follower(tmp_path):
    with ExitStack() as stack:
        yield lambda name, **settings: stack.enter_context(
            closing(Follower(tmp_path / name, **settings))
        )


def test_checksums_and_events_agree_in_every_mode_and_across_restarts(follower):
    one = follower("one", storage_mode="memory-first")
    expected = one.apply(LOG)
    assert [type(each.error) for each in one.replies if type(each) is Failure] == [
        velocity.DuplicateKeyError,
        velocity.NotFoundError,
        velocity.DuplicateKeyError,
    ]
    assert len(set(expected.values())) == len(LOG) - 1  # the second entry leaves no trace
    for end in range(1, len(LOG) + 1):
        other = follower("other", storage_mode="persistent", cache_size=1)
        assert end == 1 or other.replica.checksum() == expected[end]
        if end == 2:  # a rejected write assigns numbers to field names on this replica only
            with pytest.raises(velocity.ReadOnlyError):
                other.replica.db["jobs"].put("a", {"x": 1, "tags": 2, "state": 3})
        assert other.apply(LOG[:end]) == {end + 1: expected[end + 1]}
        events = other.events()
        other.close()
    assert described(events) == described(one.events())
    assert {each.kind for each in events} == {"insert", "update", "delete", "expire"}
    positions = [(each.sequence, each.position) for each in events]
    assert positions == sorted(set(positions))


@pytest.mark.parametrize(
    "last",
    [
        call("put", "a", {"n": 2}),
        call("put", "b", {"n": 1}),
        call("put", "a", {"n": 1}, ttl=5),
        call("put", "a", {"n": 1, "m": 1}),
        call("create_index", ["n", "m"]),
    ],
    ids=["value", "id", "expiry", "field", "index"],
)
def test_checksums_of_different_contents_differ(follower, last):
    usual = follower("one").apply([SETUP, (1, [call("put", "a", {"n": 1})])])
    unusual = follower("other").apply([SETUP, (1, [last])])
    assert usual[2] == unusual[2] and usual[3] != unusual[3]


def test_a_change_while_the_node_is_stopped_changes_the_checksum(follower):
    one = follower("one")
    before = one.apply(LOG[:3])[4]
    one.close()
    with velocity.open(one.path) as db:
        db["jobs"].put("a0", {"n": 0})
    assert follower("one").replica.checksum() != before


def test_a_snapshot_keeps_numbers_and_documents_that_this_clock_has_expired(follower):
    one, other = follower("one"), follower("other")
    at_snapshot = one.apply(LOG[:4])[5]
    other.install_from(one)
    assert other.replica.checksum() == at_snapshot
    last = one.events()[-1]
    assert other.apply(LOG) == one.apply(LOG)
    with pytest.raises(velocity.HistoryLostError) as lost:
        other.watch(last)
    floor = lost.value.floor
    assert described(other.events(floor)) == described(one.events(last))


@pytest.mark.slow
def test_the_snapshot_after_any_entry_passes_verification(follower):
    one, other = follower("one"), follower("other")
    for count in range(1, len(LOG) + 1):
        one.apply(LOG[:count])
        other.install_from(one)
        assert other.replica.checksum() == one.replica.checksum()


def test_a_replica_that_is_corrupted_while_it_is_built_is_rejected(follower, tmp_path):
    one, file, target = follower("one"), str(tmp_path / "backup"), tmp_path / "target"
    one.apply(LOG[:4])
    one.replica.db.backup(file)
    with (
        pytest.raises(velocity.CorruptionError, match="failed verification"),
        open_backup(file) as reader,
        building([(file, reader)], str(target), replica=True) as (built, _),
    ):
        built.flush()
        with open(segments(target)[0], "r+b") as segment:
            segment.seek(used_size(segments(target)[0]) // 2)
            segment.write(b"corrupt")


def crash_images(crashing, log):
    """Apply the last entry of `log`, and return directories as a crash within it leaves them."""
    images, sizes, applier = [], [used_size(segments(crashing.path)[0])], []

    def take(size=None):
        images.append(image(crashing.path, crashing.path.with_name(f"image{len(images)}")))
        if size is not None:
            cut(segments(images[-1])[0], size)

    def take_unsynced():
        sizes.append(used_size(segments(crashing.path)[0]))
        for part in (1, 2) if sizes[-1] - sizes[-2] > 4096 else ():
            take(sizes[-2] + (sizes[-1] - sizes[-2]) * part // 3)

    def observe(point, path, to, done, error):
        if point == "sync" and threading.get_ident() in applier:
            if "MANIFEST" in path and done:
                take()
            elif "MANIFEST" not in path and not done:
                take_unsynced()

    def apply():
        applier.append(threading.get_ident())
        crashing.apply(log)

    engine.file_watch(observe)
    try:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(apply).result(DEADLINE)
    finally:
        engine.file_watch(None)
    take_unsynced()
    return images


@pytest.mark.slow
@pytest.mark.parametrize("end", [2, 5, 6, 7, 8], ids="catalog evolve expiry index clear".split())
def test_a_crash_within_an_entry_leads_to_the_same_state(follower, end):
    one, crashing = follower("one"), follower("crashing", flush_interval=600)
    expected = one.apply(LOG)
    events = described(one.events())
    crashing.apply(LOG[: end - 1])
    images = crash_images(crashing, LOG[:end])
    assert images
    for path in images:
        restarted = follower(path.name)
        assert restarted.apply(LOG) == {i: it for i, it in expected.items() if i > end}, path
        assert described(restarted.events()) == events
        restarted.close()


@pytest.mark.slow
def test_a_stream_resumes_after_any_event(follower):
    one = follower("one")
    one.apply(
        [*LOG, *((30, [call("put", id, {"n": 9000 + n})]) for n, id in enumerate("xy" * 900))]
    )
    events = one.events()
    for at in (0, 3, 300, 700, 4000, len(events) - 1500, len(events) - 1):
        with one.watch(events[at]) as watch:
            assert [watch.next(0), watch.next(0)] == [*events[at + 1 : at + 3], None, None][:2]
    sequence = events[300].sequence
    assert one.events(sequence)[0] == next(each for each in events if each.sequence > sequence)
    for filter in {"n": 1007}, {"_id": "brief7"}:
        found = [each for each in one.events(0, filter) if each.id == "brief7" or each.document]
        assert found == [each for each in events if each.id == "brief7"]
    for foreign in 17, events[-1].sequence + (1 << 30):
        with pytest.raises(velocity.HistoryLostError, match="not a sequence number of this"):
            one.watch(foreign)
    one.pin.close()
    one.replica.db.compact()
    with pytest.raises(velocity.HistoryLostError, match="compaction") as lost:
        one.watch(events[0])
    assert one.events(lost.value.floor) == [e for e in events if e.sequence > lost.value.floor]


def test_a_stream_that_a_compaction_overtakes_reports_a_usable_floor(follower):
    one = follower("one")
    one.apply(LOG)
    one.pin.close()
    with ThreadPoolExecutor(1) as thread, paused("write", "0000000002.seg") as reached:
        thread.submit(one.replica.db.compact)
        wait_until_set(reached)
        watch = one.watch(0)
    with watch, pytest.raises(velocity.HistoryLostError) as lost:
        watch.next(0)
    assert lost.value.floor and one.events(lost.value.floor) == []


def test_a_stream_continues_after_a_snapshot_or_reports_the_gap(follower):
    one, other = follower("one"), follower("other")
    for each in one, other:
        each.apply(LOG[:3])
    with other.watch() as watch:
        other.install_from(one)
        other.apply(LOG[:4])
        assert watch.next(0).id == "brief0"
        one.apply(LOG[:5])
        other.install_from(one)
        with pytest.raises(velocity.HistoryLostError):
            list(iter(lambda: watch.next(0), None))


def test_reads_continue_while_snapshots_are_installed(follower):
    one, other = follower("one"), follower("other", timeout=DEADLINE)
    for each in one, other:
        each.apply(LOG[:3])
    with ThreadPoolExecutor(1) as pool, other.watch() as watch:
        installing = pool.submit(lambda: [other.install_from(one) for _ in range(5)])
        for _ in repeat_until(installing.done):
            assert other.replica.reading(lambda db: len(list(db["jobs"].scan()))) == 5
            assert watch.next(0) is None
        installing.result(DEADLINE)
    other.close()
    with pytest.raises(velocity.DatabaseClosedError):
        other.replica.reading(lambda db: db["jobs"].get("a0"))


def test_only_the_log_changes_a_replica(follower):
    one = follower("one")
    before = one.apply(LOG[:3])[4]
    db = one.replica.db
    for change in (
        lambda: db["jobs"].put("a", {"n": 9}),
        db["jobs"].clear,
        lambda: db["jobs"].create_index("state"),
        lambda: db["jobs"].evolve(None),
        lambda: db.create_collection("new"),
        lambda: db.rename_collection("jobs", "new"),
        lambda: db.drop_collection("jobs"),
    ):
        with fixed_time(THEN), pytest.raises(velocity.ReadOnlyError, match="only the Raft log"):
            change()
    assert one.replica.checksum() == before


def test_applying_exceeds_max_memory(follower):
    settings = {"storage_mode": "memory-first", "max_memory": "4MiB"}
    large = [call("put", f"j{n}", {"n": n, "data": b"x" * 100_000}) for n in range(80)]
    log = [SETUP, (1, large), (2, [call("create_index", ["n", "m"])])]
    one, other = follower("one", **settings), follower("other", **settings)
    one.replica.check_memory(100_000)
    one.apply(log)
    assert not any(type(each) is Failure for each in one.replies)
    one.close()
    other.install_from(follower("one", **settings))
    with pytest.raises(velocity.MemoryLimitError):
        other.replica.check_memory(1)
    other.apply([*log, (3, [call("clear")])])
    other.replica.check_memory(100_000)


def test_reads_follow_the_clusters_time(follower):
    one, other = follower("one"), follower("other")
    one.apply([SETUP, (0, [call("put", "lock", {"n": 1}, ttl=3600)])])
    other.replica.set_clock(THEN + 60 * SECOND)
    other.install_from(one)
    assert "lock" in other.replica.db["jobs"] and not other.replica.has_expired()
    assert other.replica.db["jobs"].count({"n": 1}) == 1
    other.replica.set_clock(THEN + 3601 * SECOND)
    assert "lock" not in other.replica.db["jobs"] and other.replica.has_expired()


@pytest.mark.parametrize(("version", "seconds", "stamp"), [(1, 9, 900), (2, 9, 9), (2, 896, 900)])
def test_the_clock_steps_back_from_version_2_on(follower, version, seconds, stamp):
    one = follower("one")
    puts = [call("put", id, {"n": 1}) for id in "ab"]
    one.apply([SETUP, (900, puts[:1]), (seconds, puts[1:])], version)
    assert (one.replica.db["jobs"]["b"]._stamp - THEN) // SECOND == stamp
    assert [each.id for each in one.events()] == ["a", "b"]


@pytest.mark.parametrize("version", [1, 2])
def test_invalid_calls_in_the_log_are_rejected_without_default(tmp_path, version):
    """Earlier releases proposed calls that they had neither converted nor validated."""
    invalid = [
        call("update", "a", {"$inc": {"x": 10**400}}),
        call("put", "b", {"tags": {"x"}}),
        call("put_many", [("b", {"tags": {"x"}})]),
        call("update", "a", {"$set": {"tags": {"x"}}}),
        call("_apply", [["check", ["jobs", 3], "a", None, None, 2**70]], on=None),
    ]
    converted = []
    with closing(Follower(tmp_path / "replica", default=converted.append)) as follower:
        put = call("put", "a", {"x": 1.5})
        follower.apply([SETUP, (1, [put, *invalid, put])], version)
        assert [type(each) for each in follower.replies[4:-1]] == [Failure] * len(invalid)
        assert follower.replies[-1] == 2 and not converted


@pytest.mark.slow
def test_write_in_parts_is_applied_after_a_full_disk(tmp_path):
    """The disk has space to delete the parts, but not for the write."""
    puts = [["put", ["jobs", 3], id, None, None, {"x": bytes(12 << 20)}] for id in "ab"]
    data = sized_join(b"", [encoded({"args": each}) for each in puts])
    log = [
        SETUP,
        (1, [call("_part", "part/1", data[:10], on=None)]),
        (2, [call("_effects", 0, [], ["part/1"], data[10:], on=None)]),
    ]
    with closing(Follower(tmp_path / "replica")) as follower:
        follower.apply(log[:2], 2)
        with fault("allocate", errno.ENOSPC), pytest.raises(velocity.StorageError):
            follower.apply(log, 2)
        follower.replica.reopen()
        follower.apply(log, 2)
        assert len(follower.replica.db["jobs"]) == len(puts)


def test_a_late_batch_with_a_lower_floor_does_not_admit_a_duplicate(tmp_path):
    """After a reconnect, the leader may read the old connection's proposals last."""
    increment = [call("update", "a", {"$inc": {"n": 1}})]
    with closing(Follower(tmp_path / "replica")) as follower:
        follower.apply([SETUP, (0, [call("put", "a", {"n": 0})])])
        for index, (number, floor) in enumerate([(1, 1), (3, 2), (2, 1), (1, 1)], 4):
            follower.replica.apply(index, 1, CallBatch(2, number, floor, THEN, increment), MEMBERS)
        assert follower.replica.db["jobs"]["a"]["n"] == 3
