"""The stream of a quiet collection resumes after the history of its last event is gone."""

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import HistoryLostError, QueryError


@pytest.fixture
def owner(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("quiet")
        db.create_collection("busy")
        yield db


def outlive_history(owner, watch):
    start = watch.resume_token
    for n in range(100):
        owner["busy"].put("a", {"n": n})
    assert watch.next(0) is None
    owner.compact()
    with pytest.raises(HistoryLostError):
        owner["quiet"].watch(since=start)


@pytest.mark.parametrize("read_only", [False, True])
def test_token_outlives_a_compaction_and_a_restart(owner, tmp_path, read_only):
    with velocity.open(tmp_path / "data", read_only=read_only) as db, db["quiet"].watch() as watch:
        outlive_history(owner, watch)
    owner["quiet"].put("missed", {})
    owner.close()
    with velocity.open(tmp_path / "data", read_only=read_only) as db:
        with db["quiet"].watch(since=watch.resume_token) as resumed:
            assert resumed.next(DEADLINE).id == "missed"


def test_token_outlives_the_history_of_a_memory_only_database():
    with velocity.open(max_memory="16MB") as db:
        quiet, busy = db.create_collection("quiet"), db.create_collection("busy")
        with quiet.watch() as watch:
            start = watch.resume_token
            for _ in range(100):
                busy.put("a", {"data": bytes(50_000)})
                assert watch.next(0) is None
            quiet.put("missed", {})
            with pytest.raises(HistoryLostError):
                quiet.watch(since=start)
            with quiet.watch(since=watch.resume_token) as resumed:
                assert resumed.next(0).id == "missed"


def test_client_reconnects_where_it_last_read(owner):
    with velocity.serve(owner, "127.0.0.1:0") as server:
        with velocity.connect(server.addresses[0]) as db, db["quiet"].watch() as watch:
            outlive_history(owner, watch)
            server.close()
            owner["quiet"].put("missed", {})
            with velocity.serve(owner, server.addresses[0]):
                assert watch.next(DEADLINE).id == "missed"


def test_reconnect_does_not_skip_a_change_whose_filter_failed(owner):
    filter = {"$expr": {"$divide": [1, "$n"]}}
    with velocity.serve(owner, "127.0.0.1:0") as server:
        with velocity.connect(server.addresses[0]) as db, db["quiet"].watch(filter) as watch:
            owner["quiet"].put_many({"a": {"n": 1}, "b": {"n": 0}, "c": {"n": 1}})
            assert watch.next(DEADLINE).id == "a"
            server.close()
            with velocity.serve(owner, server.addresses[0]), pytest.raises(QueryError):
                watch.next(0)
            with owner["quiet"].watch(since=watch.resume_token) as resumed:
                assert resumed.next(0).id == "b"
