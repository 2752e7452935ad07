"""A queue's calls have the same effects on every replica, wherever one is interrupted."""

import random
from contextlib import closing

import pytest

from support.cluster.followers import SECOND, THEN, Follower, call, create, described
from support.crash.files import cut, image, segments, used_size
from velocity import CorruptionError
from velocity._core.engine import JobWaiter
from velocity.py.api.queue import events
from velocity.py.api.queue.documents import (
    BLOCKED,
    DUE_INDEX,
    INDEXES,
    KEY_INDEX,
    SETTINGS,
    SLOT_INDEX,
)
from velocity.py.cluster.raft.members import APPLIED, REPLICA_META
from velocity.py.cluster.raft.versions import VERSION
from velocity.py.cluster.state.replica import Failure

JOBS = "jobs", 2
ENTRIES, UPGRADE = 60, 15


def queue_call(method, *args, **kwargs):
    return call(method, *args, on=JOBS, **kwargs)


def first_entry(has_due_index):
    indexes = [{"fields": it[0], "where": it[1], "name": name} for name, it in INDEXES.items()]
    indexes += [KEY_INDEX, DUE_INDEX][: 1 + has_due_index]
    return 0, [create("jobs"), *(queue_call("create_index", **each) for each in indexes)]


def draw_put(draw, seconds, ids):
    def fields():
        key = {"key": draw.choice("abcde")} if draw.random() < 0.5 else {}
        body = {"padding": "x" * draw.choice([1] * 15 + [16_300, 20_000])}
        return {"topic": draw.choice("tu"), "priority": 0, "attempts": 0, "body": body, **key}

    at = draw.choice([0, 0, THEN + (seconds + 2) * SECOND])
    times = 0, at, draw.choice([0, 0, 0, 5, 2 * SECOND])
    if draw.random() < 0.3:
        return queue_call("_queue_put", [[draw.choice(ids), fields()]], *times, True)
    jobs = [[f"{draw.getrandbits(32):x}", fields()] for _ in range(draw.choice([1, 4, 20]))]
    return queue_call("_queue_put", jobs, *times)


def draw_event(draw, held):
    event = draw.choice([events.DONE] * 6 + list(range(events.REVIVE + 1)))
    count = 1 if event >= events.CANCEL else draw.randint(1, len(held))
    last = draw.choice([2, 4000]) * SECOND if event == events.RENEW else None
    targets = [[job.id, job["token"], last] for job in draw.sample(held, count)]
    return queue_call("_queue_apply", event, targets, draw.choice([0, SECOND]), 0)


def draw_call(draw, seconds, documents):
    ids = [each.id for each in documents if "topic" in each] or ["none"]
    held = [each for each in documents if each["state"] in ("held", "dead")]
    kind = draw.choice(["put"] * 3 + ["take"] * 4 + ["event"] * 4 * bool(held) + ["plain"] * 2)
    if kind == "put":
        return draw_put(draw, seconds, ids)
    if kind == "event":
        return draw_event(draw, held)
    if kind == "take":
        terms = draw.choice([0, 1, 1, 30]), 3 * SECOND, 2, draw.getrandbits(60), False, "w", True
        return queue_call("_queue_take", draw.choice([[], ["t"], ["u", "t"]]), *terms)
    tied = {"state": "ready", "topic": "t", "priority": 0, "attempts": 0, "due": 1, "sequence": 1}
    return draw.choice([
        queue_call("delete_many", draw.choices(ids, k=4)),
        queue_call("update", draw.choice(ids), {"state": "delayed", "due": BLOCKED}),
        queue_call("put", SETTINGS, {"state": "settings", "key_limit": draw.randint(1, 3)}),
        queue_call("put_many", [(f"tied{n}", {**tied, "key": "ab"[n % 2]}) for n in range(6)]),
    ])  # fmt: skip


def replay(follower, log):
    """The cluster is upgraded in the course of the log. Return the checksum after each entry."""
    return follower.apply(log[:UPGRADE], 3) | follower.apply(log, VERSION)


def record(reference, draw, has_due_index):
    """Return a log, and the checksum after each entry."""
    log, slots_at = [first_entry(has_due_index)], draw.randrange(1, 2 * UPGRADE)
    checksums = replay(reference, log)
    for _ in range(ENTRIES):
        seconds = log[-1][0] + draw.choice([0, 0, 1])
        documents = list(reference.replica.db["jobs"].scan())
        calls = [draw_call(draw, seconds, documents) for _ in range(draw.randint(1, 4))]
        if len(log) == slots_at:
            calls.append(queue_call("create_index", **SLOT_INDEX))
        log.append((seconds, calls))
        checksums |= replay(reference, log)
    return log, checksums


def crashed(follower, log, draw, path):
    """Apply the last entry, and return a replica that has only a random part of it."""
    before = used_size(segment := segments(follower.path)[-1])
    replay(follower, log)
    if (copied := segments(image(follower.path, path))[-1]).name != segment.name:
        return follower
    cut(copied, draw.randint(before, used_size(copied)))
    try:
        restarted = Follower(path, flush_interval=600)
    except CorruptionError as error:  # no crash loses what a background thread has just synced
        assert "synced" in str(error)
        return follower
    follower.close()
    return restarted


@pytest.mark.parametrize("seed", range(4))
def test_replicas_with_other_caches_and_names_agree(tmp_path, seed):
    cold = {"storage_mode": "persistent", "cache_size": "1MB"}
    with closing(Follower(tmp_path / "a")) as one, closing(Follower(tmp_path / "b", **cold)) as two:
        log, checksums = record(one, random.Random(seed), seed % 2)
        replay(two, log[:1])
        jobs = two.replica.db["jobs"]
        jobs._backend.validate(("put", jobs, "a", {f"n{n}": 0 for n in range(300)}, None, None))
        assert replay(two, log).items() <= checksums.items()
        assert repr(two.replies) == repr(one.replies)
        assert sum(type(each) is Failure for each in one.replies) < 10
        assert described(two.events()) == described(one.events())


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_call_resumes_after_a_crash_or_from_a_snapshot(tmp_path, seed):
    draw, resumed = random.Random(seed), 0
    with closing(Follower(tmp_path / "a")) as one, closing(Follower(tmp_path / "b")) as copy:
        log, checksums = record(one, draw, seed % 2)
        crashing = Follower(tmp_path / "crashing", flush_interval=600)
        replay(crashing, log[:1])
        for end in range(2, len(log) + 1):
            crashing = crashed(crashing, log[:end], draw, tmp_path / f"crash{end}")
            resumed += "progress" in crashing.replica.db[REPLICA_META][APPLIED]
            if end % 5 == 0:
                copy.install_from(crashing)
            for each in (crashing, copy):
                replay(each, log[:end])
                assert each.replica.checksum() == checksums[end + 1], (each.path, end)
        with closing(crashing):
            assert described(crashing.events()) == described(one.events())
    assert resumed > ENTRIES // 4


@pytest.fixture
def follower(tmp_path):
    with closing(Follower(tmp_path / "one")) as follower:
        yield follower


def keyed_job(key, body=None):
    return {"topic": "t", "priority": 0, "attempts": 0, "body": body, "key": key}


def take(count=1):
    return queue_call("_queue_take", [], count, -1, -1, 7, False, "w", True)


def test_a_put_follows_the_jobs_of_a_commit_in_the_same_entry(follower):
    ops = [["enqueue", list(JOBS), f"{n}", keyed_job("k"), [0, 0], None] for n in range(9)]
    put = queue_call("_queue_put", [["9", keyed_job("k")]], 0, 0, 0)
    follower.apply([first_entry(True), (1, [call("_apply", ops, on=None), put])], VERSION)
    assert (
        "".join(job.id for job in follower.replica.db["jobs"].find({}, sort="sequence"))
        == "0123456789"
    )
    assert len({event.sequence for event in follower.events()}) == 2


def test_the_entries_for_a_client_of_0_2_0_are_applied(follower):
    """No node proposes them, but the tail of an old log may have them."""
    jobs = [[id, keyed_job(id)] for id in "ab"]
    claim = queue_call("_queue_take", [], 2, 10 * SECOND, 5, 7, False, "", True)
    renew = queue_call("_queue_renew", "a", 7, 100 * SECOND)
    fail = queue_call("_queue_change", "b", 7, {"state": "dead", "error": "no"}, 0, 0)
    put = queue_call("_queue_put", jobs, 0, 0, 0)
    follower.apply([first_entry(True), (1, [put]), (2, [claim]), (3, [renew, fail])], 3)
    a, b = follower.replica.db["jobs"].get_many(["a", "b"])
    assert (a["state"], (a["due"] - THEN) // SECOND) == ("held", 103)
    assert (b["state"], b["error"]) == ("dead", "no")


def test_a_reader_at_a_later_time_does_not_change_the_rules(follower):
    settings = queue_call("put", SETTINGS, {"state": "settings", "lease": 5}, ttl=100)
    seconds, calls = first_entry(False)
    log = [(seconds, [*calls[:-1], settings]), (1, [take()])]
    follower.apply(log[:1], VERSION)
    JobWaiter(follower.replica.db["jobs"]).poll([])
    follower.apply(log, VERSION)
    assert follower.replies[-1] == [5, 0, 0]


def test_a_job_that_cannot_be_unblocked_dies_alone(follower):
    unique = queue_call("create_index", "body", unique=True, where={"state": "ready"})
    jobs = [[key, keyed_job(key, body)] for key, body in zip("abc", "xxy")]
    follower.apply(
        [first_entry(True), (1, [unique, queue_call("_queue_put", jobs, 0, 0, 0)])], VERSION
    )
    assert [job["state"] for job in follower.replica.db["jobs"].scan()] == [
        "ready",
        "dead",
        "ready",
    ]


def test_a_delayed_job_blocks_its_key_until_all_nodes_are_upgraded(follower):
    calls = [
        queue_call("create_index", **SLOT_INDEX),
        queue_call("put", SETTINGS, {"state": "settings", "key_limit": 2}),
        queue_call("_queue_put", [["later", keyed_job("k")]], 100 * SECOND, 0, 0),
        queue_call("_queue_put", [["now", keyed_job("k")]], 0, 0, 0),
    ]
    log = [first_entry(True), (1, calls), (2, [call("_expire", on=None)])]
    follower.apply(log[:2], 3)
    assert follower.replica.db["jobs"]["now"]["due"] == BLOCKED
    follower.apply(log, VERSION)
    assert follower.replica.db["jobs"]["now"]["state"] == "ready"


@pytest.mark.parametrize("version", [3, VERSION])
def test_a_claim_removes_the_expired_jobs_that_it_passes_once_upgraded(follower, version):
    job = {"topic": "t", "priority": 0, "attempts": 0, "body": None}
    expiring = queue_call("_queue_put", [["a", job], ["b", job]], 0, 0, SECOND)
    live = queue_call("_queue_put", [["c", job]], 0, 0, 0)
    follower.apply([first_entry(True), (1, [expiring, live]), (5, [take()])], version)
    order = "".join(event.id for event in follower.events()[3:])
    assert order == ("cab" if version == 3 else "abc")


@pytest.mark.parametrize(("version", "state"), [(3, "ready"), (4, "delayed")])
def test_the_version_of_an_entry_selects_its_rules(follower, version, state):
    settings = {"state": "settings", "time_limit": SECOND, "backoff": 100 * SECOND}
    jobs = [[id, keyed_job(id)] for id in ("postponed", "timed out")]
    claim = [
        queue_call("put", SETTINGS, settings),
        queue_call("_queue_put", jobs, 0, 0, 0),
        take(2),
    ]
    release = queue_call("_queue_apply", events.RELEASE, [["postponed", 7, None]], 100 * SECOND, 0)
    log = [first_entry(True), (1, claim), (1, [release]), (3, [take(0)])]
    follower.apply(log[:2], 7 - version)
    follower.apply(log, version)
    found = follower.replica.db["jobs"].find({"topic": "t"}, sort="_id")
    assert [(job["state"], job["attempts"]) for job in found] == [(state, 0), (state, 1)]


def test_long_calls_are_left_to_the_applying_thread(follower):
    def is_quick(call, is_by_id=False):
        return follower.replica.queues.is_quick(call, VERSION, [] if is_by_id else [call])

    put = queue_call("_queue_put", [["a", keyed_job("k", "x" * 20_000)]], 0, 0, 0)
    log = [first_entry(True), (1, [put, take()])]
    follower.apply(log[:1], VERSION)
    assert is_quick(take()) and not is_quick(take(5000))
    assert not is_quick(queue_call("update", SETTINGS, {"key_limit": 2}), is_by_id=True)
    follower.apply(log, VERSION)
    assert not is_quick(take())
