"""A process with open databases exits without hanging and without spurious tracebacks."""

import subprocess
import sys

import pytest

from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity import connect

START = """
import asyncio, os, shutil, sys, tempfile, threading
import velocity

def work(daemon, call):
    begun = threading.Event()
    thread = threading.Thread(target=call, args=(begun,), daemon=daemon)
    thread.start()
    begun.wait()
    return thread

def watches(begun):
    changes = users.watch()
    begun.set()
    for change in changes:
        pass

db = velocity.open(sys.argv[1])
users = db.create_collection("users")
users.put_many((f"u{n}", {"n": n}) for n in range(3000))
"""

PROGRAMS = {
    "a daemon that watches": "work(True, watches)",
    "a daemon that scans": """
def scans(begun):
    while True:
        for document in users.scan():
            begun.set()
work(True, scans)
""",
    "a daemon that writes": """
def writes(begun):
    while True:
        users.put("a", {})
        users.find({"n": 5}).documents
        begun.set()
for _ in range(3):
    work(True, writes)
""",
    "a daemon that watches, and a database that is closed": """
with db:
    work(True, watches)
""",
    "a scan that was not finished": "scan = users.scan(); next(scan)",
    "a thread that outlives the main thread": """
def outlives_main(begun):
    begun.set()
    threading.main_thread().join()
    for n in range(1000):
        users.put("late", {"n": n})
    assert users["late"]["n"] == 999
work(False, outlives_main)
""",
    "an event loop that outlives the main thread": """
def outlives_main(begun):
    async def main():
        async with velocity.aio.open(sys.argv[1]) as db:
            begun.set()
            threading.main_thread().join()
            for n in range(10):
                await db.put("users", "late", {"n": n})
    asyncio.run(main())
work(False, outlives_main)
""",
    "a folder that was removed": "shutil.rmtree(sys.argv[1])",
    "a temporary folder": """
with tempfile.TemporaryDirectory() as folder:
    other = velocity.open(folder, storage_mode="persistent")
    other.create_collection("users").put("a", {})
""",
    "a temporary folder and synced writes": """
with tempfile.TemporaryDirectory() as folder:
    other = velocity.open(folder, sync_writes=True)
    other.create_collection("users").put("a", {})
""",
    "asyncio without close": """
async def main():
    other = await velocity.aio.open(sys.argv[1] + "2")
    await other.create_collection("users")
    asyncio.create_task(anext(aiter(other["users"].watch())))
    await asyncio.sleep(0)
asyncio.run(main())
""",
}


def run(program, path):
    return subprocess.run(
        [sys.executable, "-c", START + program, str(path)],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


@pytest.mark.slow
@pytest.mark.parametrize("name", PROGRAMS)
def test_a_normal_exit_prints_nothing(name, tmp_path):
    for number in range(3):
        done = run(PROGRAMS[name], tmp_path / f"d{number}")
        assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


WATCHERS = {
    "thread": "",
    "thread of an executor": """
from concurrent.futures import ThreadPoolExecutor

def work(daemon, call):
    begun = threading.Event()
    ThreadPoolExecutor(1).submit(call, begun)
    begun.wait()
""",
    "event loop": """
def watches(begun):
    async def main():
        async with velocity.aio.open(sys.argv[1]) as db:
            begun.set()
            async for change in db["users"].watch():
                pass
    asyncio.run(main())
""",
}


@pytest.mark.slow
@pytest.mark.parametrize("name", WATCHERS)
def test_process_exits_when_main_thread_fails_while_another_watches(name, tmp_path):
    done = run(f"{WATCHERS[name]}\nwork(False, watches)\n1 / 0", tmp_path / "d")
    assert done.returncode == 1
    assert "ZeroDivisionError" in done.stderr
    assert done.stderr.count("Traceback") == 1, done.stderr


def test_in_process_client_exits_without_a_second_traceback(tmp_path):
    program = """
users = velocity.connect(*velocity.serve(db, "127.0.0.1:0").addresses)["users"]
work(False, watches)
1 / 0
"""
    done = run(program, tmp_path / "d")
    assert done.returncode == 1
    assert done.stderr.count("Traceback") == 1, done.stderr


def test_remote_streams_continue_after_the_servers_main_thread_fails(tmp_path):
    program = """
def outlives_main(begun):
    begun.set()
    threading.main_thread().join()
    print(*server.addresses, flush=True)
    sys.stdin.read()

server = velocity.serve(db, "127.0.0.1:0")
work(False, outlives_main)
1 / 0
"""
    command = [sys.executable, "-c", START + program, str(tmp_path / "d")]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with Program(command, text=True, **pipes) as owner:
        with connect(owner.stdout.readline().strip()) as db, db["users"].watch() as changes:
            assert changes.next(timeout=0) is None
            db["users"].put("late", {})
            assert changes.next(DEADLINE).id == "late"
        owner.communicate()
    assert owner.returncode == 1


def test_stream_in_another_thread_continues_after_sys_exit(tmp_path):
    program = """
def outlives_main(begun):
    with users.watch() as changes:
        begun.set()
        threading.main_thread().join()
        assert changes.next(timeout=0) is None
        users.put("late", {})
        print(next(changes).id)
work(False, outlives_main)
sys.exit(3)
"""
    done = run(program, tmp_path / "d")
    assert (done.returncode, done.stdout, done.stderr) == (3, "late\n", "")


def test_failed_sync_at_exit_is_reported(tmp_path):
    program = """
from velocity._core import engine
users.put("last", {})
engine.fault_set("sync", 0, 5)
"""
    done = run(program, tmp_path / "d")
    assert "StorageError" in done.stderr
