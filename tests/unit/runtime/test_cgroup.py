"""Memory limits are read from directory trees like those of the kernel."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest

import velocity
from support.container.imitated import MIB, V1, V2, statistics, using
from support.waiting import DEADLINE, eventually
from velocity._core.limits import expect, unlimited
from velocity.py.platform import cgroup
from velocity.py.server.limits import query_memory

V1_LIMIT, V1_NONE = "memory.limit_in_bytes", "9223372036854771712\n"


LIMITS = {
    "namespace": (200, {"memory.max": 200, "memory.high": "max\n"}),
    "high": (100, {"memory.max": 200, "memory.high": 100}),
    "unlimited": (0, {"memory.max": "max\n"}),
    "tiny": (64, {"memory.high": 1}),
    "ancestor": (100, {"a/memory.max": 100, "a/b:c/memory.max": 200}, "0::/a/b:c/d"),
    "sibling": (0, {"b/memory.max": 100}, "0::/a"),
    "outside the namespace": (0, {"memory.max": 100}, "0::/../a"),
    "mount of an outer namespace": (0, {"memory.max": 100}, "0::/", V2, "/.."),
    "mount of another group": (0, {"memory.max": 100}, "0::/ab", V2, "/a"),
    "escaped root": (100, {"memory.max": 100}, r"0::/a\x2db", V2, r"/a\134x2db"),
    "malformed": (0, {"memory.max": "", "memory.high": "-1"}),
    "unreadable": (100, {"memory.max/x": 1, "memory.high": 100}),
    "no groups": (0, {"memory.max": 100}, "odd"),
    "not mounted": (0, {"memory.max": 100}, "0::/", "tmpfs none rw"),
    "v1 unlimited": (0, {V1_LIMIT: V1_NONE}, "4:memory:/", V1),
    "v1 beside v2": (100, {f"a/{V1_LIMIT}": 100}, "4:cpu,memory:/a/b\n0::/", V1),
    "v1 container": (100, {V1_LIMIT: 100}, "4:memory:/docker/a", V1, "/docker/a"),
    "v1 flat": (0, {V1_LIMIT: 100, "memory.use_hierarchy": "0\n"}, "4:memory:/a", V1),
    "v1 hidden ancestor": (
        100,
        {"memory.stat": statistics(hierarchical_memory_limit=100)},
        "4:memory:/",
        V1,
    ),
}


@pytest.mark.parametrize("case", LIMITS)
def test_limit(enter, case):
    expected, *tree = LIMITS[case]
    enter(*tree)
    assert cgroup.memory_limit() == expected * MIB
    assert list(cgroup.memory_usage()) == []


def test_defaults_follow_the_limit_and_settings_win(enter):
    enter({"memory.max": 256})
    default, given = velocity.Config(), velocity.Config(cache_size=100, query_memory="1GiB")
    assert (default.cache_size, query_memory(default)) == (32, 16 * MIB)
    assert (given.cache_size, query_memory(given)) == (100, 1024 * MIB)


def test_a_larger_container_gives_queries_a_larger_part(enter):
    enter({"memory.max": 2048})
    assert query_memory(velocity.Config()) == 240 * MIB


def test_a_write_may_have_more_matches_than_a_result(enter):
    enter({"memory.max": 64})
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        db.create_collection("users").put_many((str(n), {"n": n}) for n in range(30_000))
        with velocity.connect(*server.addresses) as client:
            with pytest.raises(velocity.MemoryLimitError):
                client["users"].find({})
            assert client["users"].delete_where({"n": {"$gte": 0}}) == 30_000


@pytest.mark.parametrize("update", [{"$inc": {"n": 1}}, [{"$set": {"n": {"$add": ["$n", 1]}}}]])
def test_an_update_that_would_exceed_the_container_requires_batches(enter, update):
    enter({"memory.max": 64})
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        page = {"n": 0, "text": "x" * 50_000}
        db.create_collection("pages").put_many((str(n), page) for n in range(200))
        with velocity.connect(*server.addresses) as client:
            pages = client["pages"]
            with pytest.raises(velocity.MemoryLimitError, match=r"Nothing was changed.*batch_size"):
                pages.update_where({}, update)
            assert pages.update_where({"n": 0}, update, limit=100) == 100
            assert pages.update_where({"n": 0}, update, batch_size=50) == 100
            assert pages.delete_where({"n": 1}) == 200


@pytest.mark.parametrize(
    "update", [{"text": "x" * 10_000}, [{"$set": {"list": {"$range": [0, 3000]}}}]]
)
def test_what_an_update_adds_counts_but_its_other_arguments_do_not(enter, update):
    enter({"memory.max": 64})
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        db.create_collection("pages").put_many((str(n), {"tags": []}) for n in range(1000))
        with velocity.connect(*server.addresses) as client:
            with pytest.raises(velocity.MemoryLimitError, match="batch_size"):
                client["pages"].update_where({}, update)
            assert client["pages"].update_where({}, {"$pull": {"tags": "x" * 10_000}}) == 1000


def test_writes_that_the_caller_cannot_divide_are_not_refused(enter):
    enter({"memory.max": 64})
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        queue, body = db.queue("jobs"), "x" * 3_000_000
        for id in "ab":
            queue.put(body, id=id)
            queue.claim(renew=False)
            queue.put(body, id=id, replace=True)
        db.create_collection("pages").put("a", {"text": body * 2})
        with velocity.connect(*server.addresses) as client:
            client.queue("jobs").purge()
            assert queue.jobs.count({"next.topic": "default"}) == 0
            assert client["pages"].update_where({}, {"seen": True}) == 1


def test_a_cache_size_of_100_is_not_the_default_of_a_container(enter, tmp_path):
    enter({"memory.max": 256})
    with velocity.open(tmp_path / "data", storage_mode="persistent"):
        with pytest.raises(velocity.VelocityError, match="cache_size=32"):
            velocity.open(tmp_path / "data", cache_size=100)


def test_defaults_are_not_stored(enter, tmp_path):
    for limit, cache_size in (256, 32), ("max", 100):
        enter({"memory.max": limit})
        with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
            assert db.config.cache_size == cache_size


@pytest.mark.parametrize(("limit", "cache_size"), [(256, 32), (4096, 512), ("max", 0)])
def test_the_cache_of_a_reader(enter, limit, cache_size):
    enter({"memory.max": limit})
    assert velocity.Config("d", read_only=True)._engine_settings()["cache_size"] == cache_size * MIB


@pytest.mark.parametrize(
    ("counters", "warns"),
    [
        ({"inactive_file": 50}, True),
        ({"file": 900, "shmem": 900, "inactive_file": 0}, True),
        ({"active_file": 40, "inactive_file": 40, "slab_reclaimable": 40}, False),
        ({}, False),
    ],
)
def test_health_warns_of_unreclaimable_memory_in_an_ancestor(enter, counters, warns):
    files = {"memory.max": 1000, "memory.current": 1000, "memory.stat": statistics(**counters)}
    enter(files | {"a/memory.max": 500}, "0::/a")
    with velocity.open() as db:
        assert db.health().ok and db.health().checks["memory"].startswith("warning") == warns
        enter({"memory.max": 2000}, "0::/a")
        assert db.health().checks["memory"] == "ok"


def usage_v2(current):
    return {"memory.current": current, "memory.stat": statistics(inactive_file=10)}


def usage_v1(rss):
    counters = statistics(
        total_rss=rss, hierarchical_memory_limit=256, hierarchical_memsw_limit=256
    )
    return {"memory.stat": counters}, "4:memory:/", V1


FULL = {"memory.max": 256, "memory.swap.max": "0\n"}
USAGE = {
    "v2 full": (False, usage_v2(260) | FULL),
    "v2 with space": (True, usage_v2(200) | FULL),
    "v2 full ancestor": (False, usage_v2(260) | FULL | {"a/memory.max": 500}, "0::/a"),
    "v2 page cache": (True, usage_v2(256) | FULL | {"memory.stat": statistics(inactive_file=99)}),
    "v2 high": (True, usage_v2(260) | {"memory.max": "max\n", "memory.high": 256}),
    "v2 without usage": (True, FULL),
    "v1 full": (False, *usage_v1(250)),
    "v1 with space": (True, *usage_v1(190)),
}


@pytest.mark.parametrize("case", USAGE)
def test_a_large_batch_requires_memory_that_is_left(enter, case):
    fits, *tree = USAGE[case]
    enter(*tree)
    pairs = [(str(n), {"text": "x" * 10_000}) for n in range(800)]
    with velocity.open() as db:
        pages = db.create_collection("pages")
        with nullcontext() if fits else pytest.raises(velocity.MemoryLimitError, match="container"):
            pages.put_many(pairs)
        assert len(pages) == len(pairs) * fits
        assert pages.put_many(pairs[:10]) == 10
        with unlimited(must_complete=True):
            assert pages.put_many(pairs, timeout=DEADLINE) == len(pairs)


def is_admitted(mebibytes):
    try:
        expect(mebibytes * MIB)
    except velocity.MemoryLimitError:
        return False
    return True


@pytest.mark.slow
def test_two_threads_are_not_admitted_to_the_same_memory(enter):
    def excludes():
        return other.submit(is_admitted, 60).result(DEADLINE) and not is_admitted(60)

    enter(using(412) | {"memory.swap.max": "0\n"})
    with velocity.open(), ThreadPoolExecutor(1) as other:
        eventually(excludes)  # a reservation expires if this thread is delayed
        assert is_admitted(20)
        eventually(lambda: is_admitted(60))
        assert is_admitted(60)  # its own reservation does not count


def test_a_call_with_limits_ends_its_reservation(enter):
    enter(using(412) | {"memory.swap.max": "0\n"})
    with velocity.open(), ThreadPoolExecutor(1) as other:
        assert other.submit(unlimited().run, is_admitted, 60).result(DEADLINE)
        assert is_admitted(84)


def test_usage_in_v1(enter):
    counters = statistics(rss=1, total_rss=30, total_shmem=5, total_cache=60)
    enter({V1_LIMIT: 100, "memory.stat": counters}, "4:memory:/", V1)
    assert list(cgroup.memory_usage()) == [(35 * MIB, 100 * MIB)]
