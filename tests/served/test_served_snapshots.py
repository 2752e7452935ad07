"""A server's snapshots are bounded, end with their connection, and obey roles."""

import asyncio
import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

import velocity
from support.access import GRANTS
from support.bank import NAMES, TOTAL, Bank, exported, total
from support.processes.children import run_in_fork
from support.processes.owner import Owner
from support.processes.serve import ServeProcess
from support.threads import repeating
from support.waiting import DEADLINE, eventually, run_async
from velocity import DatabaseClosedError, PermissionDeniedError, UnavailableError
from velocity.py.rpc import snapshots
from velocity.py.tools.cli import main


@pytest.fixture
def address(tmp_path):
    return f"unix:{tmp_path}/s"


@pytest.fixture
def owner(address):
    with velocity.open() as db, velocity.serve(db, address):
        Bank(db)
        yield db


@pytest.fixture
def client(owner, address):
    with velocity.connect(address, timeout=DEADLINE) as db:
        yield db


def count_open(db):
    return db.stats().extra["snapshots"]


def assert_lost(read):
    with pytest.raises(DatabaseClosedError) as raised:
        read()
    assert raised.value.code == "snapshot_lost"


def test_close_releases_it(owner, client):
    with client.snapshot():
        assert count_open(owner) == 1
    eventually(lambda: count_open(owner) == 0)


def test_it_lasts_as_long_as_one_of_its_handles(owner, client):
    accounts = client.snapshot()["accounts"]
    owner["accounts"].clear()
    assert total(accounts.scan()) == TOTAL and accounts.get("a000")
    del accounts
    eventually(lambda: count_open(owner) == 0)


def test_closing_the_client_releases_it(owner, client):
    with client.snapshot():
        client.close()
        eventually(lambda: count_open(owner) == 0)


def test_it_does_not_continue_after_a_restart_of_the_server(address):
    with velocity.open() as db, velocity.serve(db, address) as server:
        with velocity.connect(address, timeout=DEADLINE) as client:
            Bank(db)
            snapshot = client.snapshot()
            accounts = snapshot["accounts"]
            server.close()
            assert count_open(db) == 0
            velocity.serve(db, address)
            assert_lost(accounts.count)
            assert snapshot.closed and total(client["accounts"].find()) == TOTAL


def test_the_limit_applies_to_each_client_and_its_exports(client, address):
    with ExitStack() as held:
        for _ in range(snapshots.CLIENT_SNAPSHOTS_MAX):
            held.enter_context(client.snapshot())
        with pytest.raises(UnavailableError, match="this client has 100 open snapshots"):
            client.snapshot()
        assert count_open(client) == 100
        with pytest.raises(UnavailableError) as raised:
            exported(client["accounts"])
        assert raised.value.code == "snapshot_limit"
        with velocity.connect(address, timeout=DEADLINE) as other:
            other.snapshot().close()
    client.snapshot().close()


def test_the_server_has_a_limit(client, monkeypatch):
    monkeypatch.setattr(snapshots, "SNAPSHOTS_MAX", 1)
    with client.snapshot(), pytest.raises(UnavailableError, match="the server has"):
        client.snapshot()


def test_each_read_requires_the_current_role(address):
    with velocity.open(access=GRANTS) as db, velocity.serve(db, address):
        for name in ("jobs", "secrets"):
            db.create_collection(name).put("a", {})
        client = velocity.connect(address, token="read-only jobs", timeout=DEADLINE)
        with client, client.snapshot() as snapshot:
            jobs = snapshot["jobs"]
            assert snapshot.list_collections() == ["jobs"] and jobs.count() == 1
            with pytest.raises(PermissionDeniedError):
                snapshot["secrets"]
            with pytest.raises(PermissionDeniedError):
                jobs.aggregate([{"$unionWith": "secrets"}])
            velocity.set_access(db, GRANTS[:1])
            with pytest.raises(PermissionDeniedError):
                jobs.count()
        eventually(lambda: count_open(db) == 0)


def test_a_revoked_snapshot_raises(address):
    with velocity.open(max_memory=16 << 20) as db, velocity.serve(db, address):
        files = db.create_collection("files")
        files.put_many((str(n), {"data": bytes(100_000)}) for n in range(100))
        with velocity.connect(address, timeout=DEADLINE) as client, client.snapshot() as snapshot:
            for id in files:
                files.put(id, {"data": b"x" * 100_000})
            with pytest.raises(velocity.HistoryLostError):
                snapshot["files"].get("0")


def test_an_export_does_not_continue_after_a_restart_of_the_server(address, tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    with velocity.open() as db, velocity.serve(db, address) as server:
        db.create_collection("files").put_many((str(n), {"a": "x" * 9999}) for n in range(300))
        with velocity.connect(address, timeout=DEADLINE) as client, ThreadPoolExecutor() as thread:
            export = thread.submit(client["files"].export_file, pipe)
            with open(pipe) as lines:
                next(lines)
                server.close()
                velocity.serve(db, address)
                assert len(list(lines)) < 299
            assert isinstance(export.exception(DEADLINE), velocity.HistoryLostError)


def test_cancelled_tasks_neither_leak_nor_end_a_snapshot(owner, address):
    async def cancel_at_each_step(make):
        for steps in range(30):
            task = asyncio.ensure_future(make())
            for _ in range(steps):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])

    async def main():
        async def open_and_close():
            async with db.snapshot():
                pass

        async with velocity.aio.connect(address, timeout=DEADLINE) as db, db.snapshot() as snapshot:
            await cancel_at_each_step(snapshot["accounts"].find)
            await cancel_at_each_step(open_and_close)
            assert total(await snapshot["accounts"].find()) == TOTAL
            await asyncio.to_thread(eventually, lambda: count_open(owner) == 1)
            with pytest.raises(DatabaseClosedError, match="async with"):
                db.snapshot()["accounts"]

    run_async(main())


@pytest.mark.slow
@pytest.mark.parametrize("is_owner", [True, False])
def test_a_forked_child_needs_its_own(tmp_path, is_owner):
    with ExitStack() as stack:
        if not is_owner:
            stack.enter_context(Owner(tmp_path, share=True))
        db = stack.enter_context(velocity.open(tmp_path, share=True, timeout=DEADLINE))
        Bank(db)
        snapshot = stack.enter_context(db.snapshot())
        accounts = snapshot["accounts"]
        db["accounts"].clear()

        def child():
            with pytest.raises(velocity.VelocityError, match="fork"):
                accounts.count()
            snapshot.close()
            with db.snapshot() as own:
                assert own["accounts"].count() == 0

        assert run_in_fork(child) == ""
        assert total(accounts.find()) == TOTAL


@pytest.mark.slow
def test_a_failover_ends_the_snapshot_of_a_guest(tmp_path):
    with Owner(tmp_path, share=True) as owner:
        with velocity.open(tmp_path, share=True, timeout=DEADLINE) as db:
            Bank(db)
            accounts = db.snapshot()["accounts"]
            owner.kill()
            assert_lost(accounts.count)
            assert total(db.snapshot()["accounts"].find()) == TOTAL


@pytest.mark.slow
def test_the_snapshot_of_a_killed_guest_is_released(tmp_path):
    with velocity.open(tmp_path, share=True) as db, Owner(tmp_path, share=True) as guest:
        guest.do("snapshot = db.snapshot()")
        assert count_open(db) == 1
        guest.stop(signal.SIGKILL)
        eventually(lambda: count_open(db) == 0)


@pytest.mark.slow
@pytest.mark.parametrize("filter", ["{}", '{"balance": {"$gte": 0}}'])
@pytest.mark.parametrize("by_url", [True, False])
def test_the_command_exports_one_state_of_all_collections(tmp_path, by_url, filter):
    output = tmp_path / "all.jsonl"
    with ServeProcess(tmp_path, "tcp") as server, velocity.from_url(server.url) as db:
        source = ["--connect", server.url] if by_url else ["-d", str(db.config.data_dir)]
        with repeating(Bank(db).transfer):
            for _ in range(3):
                assert main(["export", *source, "--filter", filter, "-o", str(output)]) == 0
                lines = [json.loads(line) for line in output.read_text().splitlines()]
                accounts, copies = (
                    [each["fields"] for each in lines if each["collection"] == name]
                    for name in NAMES
                )
                assert accounts == copies and total(accounts) == TOTAL
