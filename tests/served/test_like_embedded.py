"""Where a handle of another process could behave differently from an embedded one."""

import errno
import os
import shutil
import signal
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from subprocess import PIPE
from threading import Timer, get_ident
from uuid import UUID

import pytest

import velocity
from support.interrupts import interrupting_signal
from support.processes.owner import Owner
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, run_async
from velocity import BatchOperation

HOUR = timedelta(hours=1)


@pytest.fixture
def owner(tmp_path):
    with Owner(tmp_path / "data", share=True) as owner:
        owner.do('db.create_collection("c").put("a", {"n": 1})')
        yield owner


@pytest.fixture(params=["shared", "connected"])
def db(request, owner, tmp_path, monkeypatch):
    """Opened by a relative path, before the working directory changes."""
    monkeypatch.chdir(tmp_path)
    settings = {"timeout": DEADLINE, "default": str}
    shared = request.param == "shared"
    with (
        velocity.open("data", share=True, **settings)
        if shared
        else velocity.connect("unix:data/velocity.sock", **settings) as db
    ):
        (tmp_path / "elsewhere").mkdir()
        os.chdir("elsewhere")
        yield db


RECREATE = 'db.drop_collection("c"); db.create_collection("c").put("a", {"n": %d})'


def read_in_transaction(db):
    with db.transaction() as tx:
        return tx.get("c", "a")


def test_name_resolves_to_the_recreated_collection(owner, db):
    for n, read in enumerate(
        [
            lambda: db["c"]["a"],
            lambda: db.get("c", "a"),
            lambda: db["c"].find_one(),
            lambda: read_in_transaction(db),
            lambda: db.create_collection("c", if_not_exists=True)["a"],
        ]
    ):
        old = db["c"]
        assert "a" in old and db["c"] is old
        owner.do(RECREATE % n)
        assert read()["n"] == n
        with pytest.raises(velocity.NotFoundError, match="was dropped"):
            old.put("a", {})
    owner.do('db.drop_collection("c")')
    with pytest.raises(velocity.NotFoundError, match="collection 'c' does not exist"):
        db["c"]


def test_name_resolves_to_the_recreated_collection_with_asyncio(owner, tmp_path):
    async def main():
        async with await velocity.aio.open(tmp_path / "data", share=True) as db:
            assert (await db["c"].get("a"))["n"] == 1
            owner.do(RECREATE % 2)
            assert (await db["c"].get("a"))["n"] == 2

    run_async(main())


def test_the_working_directory_does_not_matter(owner, db, tmp_path):
    owner.do("db.close()")
    if "shared" not in repr(db):
        owner.do(f"db = velocity.open({str(tmp_path / 'data')!r}, share=True)")
    assert db["c"]["a"]["n"] == 1
    assert os.listdir() == []


def test_a_failover_does_not_create_a_database(owner, tmp_path):
    with velocity.open(tmp_path / "data", share=True) as db:
        owner.do("db.close()")
        shutil.rmtree(tmp_path / "data")
        with pytest.raises(velocity.NotFoundError, match="no database found"):
            db.list_collections()
    assert not (tmp_path / "data").exists()


def test_default_converts_the_values_of_documents_and_no_other_arguments(db):
    c, fields = db["c"], {"wait": HOUR, "id": UUID(int=1)}
    stored = {name: str(value) for name, value in fields.items()}
    c.find_one_and_update({}, {"$set": fields}, ttl=HOUR)
    db.batch(BatchOperation("put", "c", id, fields, HOUR) for id in ["b"])
    with db.transaction() as tx:
        tx.put("c", "t", fields, ttl=HOUR)
    c.put_many({"m": fields}.items(), ttl=HOUR, consistency="local")
    for id in "abtm":
        assert c[id].expires is not None and c[id].to_dict().items() >= stored.items()
    assert c.create_index(each for each in ["wait"]) == "wait_1"
    assert c.find_one({"_id": "b"}, fields={"wait": 1}.keys()).to_dict() == {"wait": "1:00:00"}


def test_owner_and_client_create_the_same_index_concurrently(tmp_path):
    with (
        velocity.open(tmp_path, share=True) as own,
        velocity.connect(f"unix:{tmp_path}/velocity.sock") as client,
    ):
        with ThreadPoolExecutor(4) as pool:
            for n in range(20):
                own.create_collection(f"c{n}")
                calls = [pool.submit(db.create_index, f"c{n}", "n") for db in (own, client) * 2]
                assert [call.result(DEADLINE) for call in calls] == ["n_1"] * 4


@pytest.mark.slow
@pytest.mark.parametrize(
    "error",
    [
        TimeoutError("late"),
        TimeoutError("timed out"),
        TimeoutError(errno.ETIMEDOUT, "late"),
        OSError("late"),
        EOFError(),
    ],
    ids=repr,
)
def test_exception_from_a_signal_handler_interrupts_the_wait(owner, db, tmp_path, error):
    def interrupt(*_):
        raise error.with_traceback(None)

    c = db["c"]
    calls = (
        c.count,
        lambda: c.put("b", {}),
        lambda: c.update("a", {"$inc": {"m": 1}}),
        lambda: c.get("a"),
        lambda: velocity.open(tmp_path / "data", share=True, timeout=DEADLINE),
    )
    with interrupting_signal(interrupt) as number:
        for call in calls:
            assert c["a"]["n"] == 1
            owner.pause()
            timer = Timer(0.02, signal.pthread_kill, (get_ident(), number))
            with pytest.raises(type(error)) as caught:
                timer.start()
                call()
            assert caught.value is error
            owner.stop(signal.SIGCONT)


def test_handle_collected_by_a_server_thread_releases_the_directory(owner, tmp_path):
    with Owner(tmp_path / "data", share=True) as heir:
        owner.do("db.close()")
        heir.do("""
import gc
from velocity.py.server import guard
gc.disable()
db["c"].put("b", {})
del db
execute = guard.handle_call
guard.handle_call = lambda *call: (gc.collect(), execute(*call))[1]
""")
        with velocity.open(tmp_path / "data", share=True, timeout=DEADLINE) as db:
            eventually(lambda: db.owner == os.getpid())


def test_an_exit_handler_may_write_after_a_failover(owner, tmp_path):
    program = """
import atexit, sys, velocity
db = velocity.open(sys.argv[1], share=True)
atexit.register(db.put, "c", "last", {})
print(flush=True)
sys.stdin.readline()
db.put("c", "first", {})
"""
    with Program(
        [sys.executable, "-c", program, tmp_path / "data"], stdin=PIPE, stdout=PIPE, stderr=PIPE
    ) as heir:
        heir.stdout.readline()
        owner.do("db.close()")
        assert heir.communicate(b"\n") == (b"", b"")
    with velocity.open(tmp_path / "data") as db:
        assert "last" in db["c"]


def test_write_in_flight_at_close_has_an_unknown_outcome(owner, tmp_path):
    with (
        velocity.open(tmp_path / "data", share=True, timeout=0.5) as db,
        ThreadPoolExecutor(1) as pool,
    ):
        c = db["c"]
        owner.pause()
        write = pool.submit(c.update, "a", {"$inc": {"n": 1}})
        eventually(lambda: not db._backend.pool._idle)
        db.close()
        assert write.exception(DEADLINE).outcome == "unknown"


def test_sharing_works_without_linux_socket_flags(owner, tmp_path, monkeypatch):
    monkeypatch.delattr(socket, "MSG_CMSG_CLOEXEC", raising=False)
    with velocity.open(tmp_path / "data", share=True) as db:
        assert db["c"]["a"]["n"] == 1
