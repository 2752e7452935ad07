"""Change streams of the embedded engine across forks, signals, exit and background expiry."""

import asyncio
import json
import os
import signal
import subprocess
import sys

import pytest

import velocity
import velocity.aio
from support.processes.children import run_in_fork
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, run_async
from support.watching import take
from velocity import DatabaseClosedError


@pytest.mark.needs("watch")
def test_deleting_an_expired_document_emits_an_expire_event(persistent):
    # Delete as soon as the document is due, to get there before the reaper.
    users = persistent.open(flush_interval=1000).create_collection("users")
    watch = users.watch()
    users.insert("short", {}, ttl=0.001)
    eventually(lambda: users.get("short") is None)
    assert users.delete("short") is False
    assert [event.kind for event in take(watch, 2)] == ["insert", "expire"]


@pytest.mark.needs("same_process", "single_node")
def test_forked_child_cannot_read_the_stream(db, users):
    watch = users.watch()
    users.put("a", {})
    assert run_in_fork(lambda: watch.next(0)) == "DatabaseLockedError"
    assert run_in_fork(watch.close) == ""
    assert watch.next(0).id == "a"


def test_sigint_interrupts_a_blocked_next():
    code = (
        "import signal, velocity; db = velocity.open(); users = db.create_collection('u')\n"
        "signal.signal(signal.SIGINT, signal.default_int_handler)\n"  # ignored in a background job
        "watch = users.watch()\n"
        "try: print('waits', flush=True); watch.next()\n"
        "except KeyboardInterrupt: print('interrupted')"
    )
    child = Program([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True)
    assert child.stdout.readline() == "waits\n"
    child.send_signal(signal.SIGINT)
    out, _ = child.communicate()
    assert out == "interrupted\n"


def test_process_exits_while_a_daemon_thread_waits(store):
    code = (
        "import velocity, threading, json, sys; db = velocity.open(**json.loads(sys.argv[1]))\n"
        "watch = db.create_collection('u').watch()\n"
        "threading.Thread(target=watch.next, daemon=True).start(); db['u'].put('a', {})"
    )
    arguments = [sys.executable, "-c", code, json.dumps(store.settings())]
    # The interpreter leaks the state of daemon threads.
    env = {**os.environ, "ASAN_OPTIONS": "detect_leaks=0"}
    subprocess.run(arguments, check=True, env=env, timeout=DEADLINE)


@pytest.fixture
def settings(store):
    return {"data_dir": None} | store.settings()


def test_close_wakes_another_waiting_task(settings):
    async def main():
        async with velocity.aio.open(**settings) as db:
            users = await db.create_collection("users")
            watch = users.watch()
            waiting = asyncio.create_task(watch.next())
            while watch._future is None:
                await asyncio.sleep(0)
            await watch.close()
            assert await waiting is None
            watch = users.watch()
            waiting = asyncio.create_task(watch.next())
            while watch._future is None:
                await asyncio.sleep(0)
        with pytest.raises(DatabaseClosedError):
            await waiting

    run_async(main())
