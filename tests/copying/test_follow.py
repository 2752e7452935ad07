"""velocity.copy with follow: changes of a live source, and the cut-over."""

import random
import subprocess
import sys
import threading

import pytest

import velocity
from support.copying import MARKER, Interrupted, check_live_move, churn, contents, fill, follow
from support.waiting import DEADLINE
from velocity.py.embedded import follower as read_only
from velocity.py.tools.copying import feeds, follower, job, mirror, pages, writer


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    for name in ("POLL", "CATALOG_POLL", "QUIET"):
        monkeypatch.setattr(follower, name, 0.001)


def test_a_live_move_between_servers(target):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as one:
        with velocity.serve(target, "127.0.0.1:0") as other:
            with velocity.connect(*one.addresses, timeout=60) as source:
                with velocity.connect(*other.addresses, timeout=60) as client:
                    check_live_move(source, client)


@pytest.mark.slow
def test_a_restart_of_the_target_server(source, target, tmp_path, caplog, monkeypatch):
    address = f"unix:{tmp_path}/socket"
    servers = [velocity.serve(target, address)]

    def change():
        servers[0].close()
        source["users"].delete("u1")

    def restart(record):
        if len(servers) == 1 and record.getMessage().startswith("retrying"):
            servers.append(velocity.serve(target, address))
        return True

    monkeypatch.setattr(job, "RETRY_PAUSES", [0.01] * 100)
    monkeypatch.setattr(caplog.handler, "filters", [restart])
    with velocity.connect(address, timeout=5) as client:
        follow(source, client, change)
    assert len(servers) == 2 and contents(target) == contents(source)


def test_a_migration_of_the_source_replaces_the_copy(source, target):
    prices = source._create_legacy("prices")
    prices.put("a", {"net": "19.90"})
    follow(source, target, lambda: prices.migrate_types({"net": "decimal"}))
    assert target["prices"].native_types and contents(target) == contents(source)


def test_a_stop_before_the_start_still_copies_everything(source, target):
    stop = threading.Event()
    stop.set()
    states = []
    report = velocity.copy(source, target, follow=True, stop=stop, progress=states.append)
    assert report.documents == 26 and contents(target) == contents(source)
    assert {each.phase for each in states} == {"copying", "verifying", "finishing"}


def test_it_catches_up_with_a_document_that_changes_during_every_write(source, target, monkeypatch):
    stop, rounds = threading.Event(), []

    def store_and_update(collection, documents):
        rejected = writer.store(collection, documents)
        if not stop.is_set():
            source["users"].update("u1", {"$inc": {"n": 1}})
        return rejected

    def progress(state):
        if state.phase == "following":
            rounds.append(state.caught_up)
            if len(rounds) == 3:
                stop.set()

    monkeypatch.setattr(mirror, "store", store_and_update)
    velocity.copy(source, target, follow=True, stop=stop, progress=progress)
    assert rounds == [True] * 3 and contents(target) == contents(source)


@pytest.mark.slow
def test_a_read_only_source_is_current_when_the_copy_has_caught_up(target, tmp_path, monkeypatch):
    monkeypatch.setattr(read_only, "_follow", lambda reference: None)  # a stalled thread

    def write():  # reads follow an owner in the same process without that thread
        words = [sys.executable, "-m", "velocity", "put", "-d", tmp_path, "things", "new", "{}"]
        subprocess.run(words, check=True, timeout=DEADLINE)

    with velocity.open(tmp_path) as owner:
        fill(owner)
    follow(tmp_path, target, write, lambda: target["things"]["new"])


def test_the_report_counts_the_documents_at_the_end(source, target):
    report = follow(source, target, lambda: source["users"].delete_many(["u1", "u2"]))
    assert (report.documents, report.deleted) == (24, 0)


def test_followed_changes_do_not_prevent_resuming(source, target):
    def abort():
        raise Interrupted

    with pytest.raises(Interrupted):
        follow(source, target, lambda: source["things"].put("new", {}), abort)
    source["things"].delete("new")
    assert velocity.copy(source, target).deleted == 1


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_changes_between_all_steps(source, target, seed, monkeypatch):
    for module, name, value in [
        (mirror, "STEP", 0), (feeds, "IDS_MAX", 5 + 5 * seed), (writer, "READ_MAX", 1 + seed),
        (pages, "PAGE_FIRST", 1), (pages, "PAGE_MAX", 1 + seed),
    ]:  # fmt: skip
        monkeypatch.setattr(module, name, value)
    stop, rng, steps = threading.Event(), random.Random(seed), iter(range(100))

    def progress(state):
        if next(steps, None) is None:
            return stop.set()
        for _ in range(3):
            churn(source, rng)

    velocity.copy(source, target, follow=True, stop=stop, progress=progress)
    assert contents(target) == contents(source)


def test_collections_change_just_before_the_stop(source, target):
    def change():
        source.drop_collection("things")
        source.create_collection("things").put("new", {})
        source.drop_collection("dropped")
        source.create_collection("later").put("a", {})
        source["users"].update_where({}, {"$rename": {"seat": "place"}})
        source["users"].evolve({"fields": {"place": {"type": "int", "required": True}}})
        source["users"].put_many([("one", {"place": 1, "seat": 1}), ("two", {"place": 1, "seat": 1})])  # fmt: skip

    source.create_collection("dropped").put("a", {})
    assert follow(source, target, change).collections == ["later", "things", "users"]
    assert contents(target) == contents(source)


def test_a_document_that_only_a_dropped_index_rejects(source, target, monkeypatch):
    monkeypatch.setattr(follower, "CATALOG_POLL", 3600)

    def change():
        source["things"].drop_index("by_kind")
        source["things"].put("lists", {"kind": ["a", "b"], "size": [1, 2]})

    follow(source, target, change, lambda: None)
    assert contents(target) == contents(source)


def test_a_new_collection_does_not_overwrite_the_target(source, target):
    target.create_collection("later").put("own", {})
    with pytest.raises(velocity.ConfigError, match="other documents"):
        follow(source, target, lambda: source.create_collection("later"))
    assert list(target["later"]) == ["own"]


def test_lost_history(target, caplog):
    def overflow():
        source["users"].delete("u1")
        for _ in range(100):
            source["users"].update("u2", {"data": bytes(50_000)})

    with velocity.open(max_memory="16MiB") as source:
        fill(source)
        follow(source, target, overflow)
        assert "history of collection 'users' was lost" in caplog.text
        assert contents(target) == contents(source)


def test_writes_to_the_target_are_found_without_another_pass(source, target):
    def damage():
        target["users"].update("u1", {"role": "wrong"})
        target["users"].delete("u2")
        target["things"].put("extra", {})

    assert follow(source, target, damage).written == 26 + 3
    assert contents(target) == contents(source)


def test_the_cut_over_reads_no_collection_in_full(source, target):
    stop, phases = threading.Event(), []

    def progress(state):
        if stop.is_set():
            phases.append(state.phase)
        elif state.caught_up:
            source["users"].delete("u1")
            stop.set()

    velocity.copy(source, target, follow=True, stop=stop, progress=progress)
    assert set(phases) == {"finishing"} and "u1" not in target["users"]


def test_a_writer_that_was_not_stopped_fails_the_cut_over(source, target):
    stop = threading.Event()

    def progress(state):
        source["users"].update("u1", {"$inc": {"n": 1}})
        stop.set()

    with pytest.raises(velocity.ConflictError, match="still being written"):
        velocity.copy(source, target, follow=True, stop=stop, progress=progress)
    assert MARKER in target
    velocity.copy(source, target)
    assert contents(target) == contents(source)
