"""share=True: every process reads and writes, whichever of them exits."""

import gc
import os
import signal
import subprocess
import sys

import pytest

import velocity
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.processes.programs import Program
from support.waiting import DEADLINE, run_async, waitpid

OPEN_ALONE = """
import sys, velocity
try:
    velocity.open(sys.argv[1])
except velocity.DatabaseLockedError as error:
    print(error.pid)
"""
HOLD = """
import sys, velocity
db = velocity.open(sys.argv[1], share=True, timeout=60)
print(db.owner, flush=True)
sys.stdin.read()
"""


def start(code, *arguments, stderr=None):
    return Program(
        [sys.executable, "-c", code, *map(str, arguments)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=stderr,
        text=True,
    )


def end(process):
    """Kill the process if it is running, and close its pipes."""
    process.kill()
    process.wait(DEADLINE)
    process.stdin.close()
    process.stdout.close()


@pytest.fixture
def owner(tmp_path):
    """Another process that owns a shared directory."""
    process = start(HOLD, tmp_path / "data")
    assert int(process.stdout.readline()) == process.pid
    yield process
    end(process)


def test_the_second_process_reads_and_writes(owner, tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        assert db.owner == owner.pid
        users = db.create_collection("users")
        assert users.insert("a", {"n": 1}) == 1
        assert users.get("a").fields == {"n": 1}
        with pytest.raises(velocity.DuplicateKeyError):
            users.insert("a", {})


@pytest.mark.parametrize("ends", ["close", "kill"])
def test_failover_to_another_process(owner, tmp_path, ends):
    with velocity.open(tmp_path / "data", share=True, timeout=60) as db:
        users = db.create_collection("users")
        watch = users.watch()
        users.put("a", {"n": 1})
        assert watch.next(DEADLINE).id == "a"
        if ends == "kill":
            owner.kill()
        else:
            owner.stdin.close()
        owner.wait(DEADLINE)
        users.put("b", {"n": 2})
        assert db.owner == os.getpid()
        assert users["a"]["n"] == 1
        assert watch.next(DEADLINE).id == "b"
        watch.close()
        third = start(HOLD, tmp_path / "data")
        assert int(third.stdout.readline()) == os.getpid()
    end(third)
    with velocity.open(tmp_path / "data") as db:
        assert len(db["users"]) == 2


def test_concurrent_opens_agree_on_one_owner(tmp_path):
    with Owner(tmp_path / "a") as a, Owner(tmp_path / "b") as b, Owner(tmp_path / "c") as c:
        for round in range(3):
            path = str(tmp_path / f"data{round}")
            for each in (a, b, c):
                each.start(f"shared = velocity.open({path!r}, share=True, timeout=60)")
            for each in (a, b, c):
                each.ended()
            with velocity.open(path, share=True, timeout=60) as db:
                assert db.owner in (a.pid, b.pid, c.pid)
                for each in (a, b, c):
                    each.do(f"assert shared.owner == {db.owner}")


def test_open_without_share_suggests_it(tmp_path):
    with (
        Owner(tmp_path / "data", share=True) as owner,
        pytest.raises(
            velocity.DatabaseLockedError, match="Use share=True in every process"
        ) as refused,
    ):
        velocity.open(tmp_path / "data")
    assert refused.value.pid == owner.pid


def test_shared_and_exclusive_opens_exclude_each_other(tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        assert db.owner == os.getpid()
        alone = start(OPEN_ALONE, tmp_path / "data")
        assert alone.communicate()[0] == f"{os.getpid()}\n"
    with velocity.open(tmp_path / "data"):
        sharer = start(HOLD.replace("60", "0.1"), tmp_path / "data", stderr=subprocess.PIPE)
        output, errors = sharer.communicate()
        assert (output, sharer.returncode) == ("", 1)
        cause = errors.index("That process did not open it with share=True")
        assert cause < errors.index("Use share=True in every process")


def test_incompatible_settings_are_rejected(tmp_path, owner):
    with pytest.raises(velocity.ConfigError, match="share=True requires a data directory"):
        velocity.open(share=True)
    with pytest.raises(velocity.ConfigError, match="read_only"):
        velocity.open(tmp_path, share=True, read_only=True)
    with pytest.raises(
        velocity.ConfigError, match="storage_mode must be 'memory-first', .* got 'hybrid'"
    ):
        velocity.open(tmp_path / "data", share=True, storage_mode="hybrid")


@pytest.mark.parametrize(
    "limit", [{"max_memory": "1GB"}, {"flush_interval": 0.001}, {"slow_query": 1}], ids=str
)
def test_a_limit_that_the_owner_lacks_is_rejected(tmp_path, owner, limit):
    with pytest.raises(velocity.ConfigError, match=f"data directory has {next(iter(limit))}="):
        velocity.open(tmp_path / "data", share=True, **limit)


def test_a_guest_may_repeat_or_omit_the_limits_of_the_owner(tmp_path):
    code = """if True:
        import sys, velocity
        for cache in ({}, {"cache_size": 8}, {"cache_size": 100}):
            try:
                velocity.open(sys.argv[1], share=True, storage_mode="persistent", **cache).close()
            except velocity.ConfigError as error:
                print(error)
    """
    with velocity.open(tmp_path, share=True, cache_size="8MB"):
        command = [sys.executable, "-c", code, tmp_path]
        [error] = subprocess.check_output(command, text=True, timeout=DEADLINE).splitlines()
    assert "cache_size=8 (requested 100)" in error


def test_forks_use_inherited_handles(tmp_path):
    """Forks of the owner, and of a client."""
    with velocity.open(tmp_path / "data", share=True) as db:
        users = db.create_collection("users")
        users.put("a", {"n": 1})

        def child(id="b"):
            assert db.owner == parent
            users.put(id, {"n": users["a"]["n"] + 1})
            assert db["users"].count() == len(users) == len(id) + 1
            assert users.name == "users"
            assert "shared" in repr(db)

        parent = os.getpid()
        assert run_in_fork(child) == ""
        assert users["b"]["n"] == 2

        def grandchild():
            assert run_in_fork(lambda: child("cc")) == ""

        assert run_in_fork(grandchild) == ""
        assert run_in_fork(lambda: db.close()) == ""
        assert users["cc"]["n"] == 2


def test_methods_bound_before_a_fork_work_in_the_child(tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        users = db.create_collection("users")
        users.put("a", {"n": 1})
        get, put, add, find, scan, pop = (
            users.get,
            users.put,
            users.add,
            users.find,
            users.scan,
            users.pop,
        )
        calls = {
            "get_many": (["a"],), "insert": ("i", {}), "replace": ("i", {"n": 5}), "update": ("i", {"m": 5}),
            "delete": ("i",), "insert_many": ([("i", {})],), "put_many": ([("i", {})],), "delete_many": (["i"],),
            "compare_and_swap": ("a", {"n": 1}, {"n": 2}), "find_one": ({"n": 2},), "count": ({"n": 2},),
            "find_one_and_update": ({"n": 2}, {"n": 3}), "update_where": ({"n": 3}, {"n": 4}), "distinct": ("n",),
        }  # fmt: skip
        bound = {name: getattr(users, name) for name in calls}

        def child():
            for name, arguments in calls.items():
                assert bound[name](*arguments), name
            assert get("a")["n"] == 4 and get("none", 7) == 7
            assert put("b", {"n": 9}) == 1 and get(add({"n": 10}))["n"] == 10
            assert [each.id for each in find({"n": 9})] == ["b"]
            assert len(list(scan())) == 3
            assert pop("b")["n"] == 9

        assert run_in_fork(child) == ""
        assert len(users) == 2 and get("a")["n"] == 4


def test_handles_in_one_process_share_one_database(tmp_path):
    first = velocity.open(tmp_path / "data", share=True)
    second = velocity.open(tmp_path / "data", share=True)
    first.create_collection("users").put("a", {})
    first.close()
    first.close()
    assert "a" in second["users"]
    second.close()
    with velocity.open(tmp_path / "data") as db:
        assert len(db["users"]) == 1


class Named(velocity.VelocityDB):
    """An application's own subclass."""

    def first(self):
        return self.list_collections()[0]


def test_subclasses_and_asyncio_share_too(tmp_path, owner):

    config = velocity.Config(tmp_path / "data", share=True)
    with Named(config) as db:
        assert db.owner == owner.pid
        db.create_collection("users").put("a", {"n": 1})
        assert db.first() == "users"

    async def read():
        async with await velocity.aio.open(tmp_path / "data", share=True) as db:
            return (await db["users"].get("a"))["n"]

    assert run_async(read()) == 1
    end(owner)
    with Named(config) as db:
        assert db.owner == os.getpid()
        assert db.first() == "users"
        assert run_async(read()) == 1


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")  # its connections
def test_collected_handle_releases_the_directory(tmp_path, owner):
    db = velocity.open(tmp_path / "data", share=True, timeout=60)
    end(owner)
    db.create_collection("users")
    assert db.owner == os.getpid()
    del db
    gc.collect()
    with velocity.open(tmp_path / "data") as db:
        assert db.list_collections() == ["users"]


def test_collection_keeps_sharing_after_its_database_handle_is_dropped(tmp_path):
    users = velocity.open(tmp_path / "data", share=True).create_collection("users")
    gc.collect()
    assert start(HOLD.replace("60", "5"), tmp_path / "data").communicate()[0] == f"{os.getpid()}\n"
    assert run_in_fork(lambda kept=users: kept.put("a", {"n": 1})) == ""
    assert users["a"]["n"] == 1
    del users
    assert start(OPEN_ALONE, tmp_path / "data").communicate()[0] == ""


def test_write_to_an_unresponsive_owner_has_an_unknown_outcome(owner, tmp_path):
    """The write may still be applied, so a retry could apply it twice."""
    with velocity.open(tmp_path / "data", share=True, timeout=0.3) as db:
        users = db.create_collection("users")
        users.put("a", {})
        owner.send_signal(signal.SIGSTOP)
        waitpid(owner.pid, os.WUNTRACED)
        try:
            with pytest.raises(velocity.UnavailableError) as caught:
                users.put("b", {})
        finally:
            owner.send_signal(signal.SIGCONT)
        assert caught.value.outcome == "unknown"
