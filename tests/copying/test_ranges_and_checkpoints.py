"""Passes in parallel ranges, resuming them, and following while they run."""

import random
import shutil
import threading
from contextlib import ExitStack

import pytest

import velocity
from support.copying import MARKER, Interrupted, churn, contents, fill, follow
from support.waiting import DEADLINE, eventually
from velocity.py.tools.copying import feeds, follower, mirror, pages

COUNT = 400


@pytest.fixture(autouse=True)
def reads(monkeypatch):
    """Make steps short. Return the ids that passes read in the source."""
    for name in ("POLL", "CATALOG_POLL", "QUIET"):
        monkeypatch.setattr(follower, name, 0.001)
    for name in ("PAGE_FIRST", "PAGE_MAX"):
        monkeypatch.setattr(pages, name, 10)
    monkeypatch.setattr(mirror, "STEP", 0)
    ids, read = [], pages.Page.read

    def recording(*arguments):
        page = read(*arguments)
        ids.extend(each.id for each in page.originals)
        return page

    monkeypatch.setattr(pages.Page, "read", recording)
    return ids


def add_items(db):
    items = db.create_collection("items")
    items.put_many((f"{n:03}", {"n": n}) for n in range(COUNT))
    return items


@pytest.fixture
def ends(tmp_path):
    with velocity.open(tmp_path / "from") as source, velocity.open(tmp_path / "to") as target:
        add_items(source)
        yield source, target


def run(source, target, follows, until=lambda state: False):
    stop = threading.Event()

    def progress(state):
        if until(state):
            raise Interrupted
        if state.caught_up:
            stop.set()

    options = {"follow": True, "stop": stop} if follows else {}
    return velocity.copy(source, target, progress=progress, **options)


def stop_halfway(source, target, follows, phase):
    with pytest.raises(Interrupted):
        run(source, target, follows, lambda at: at.phase == phase and at.documents >= COUNT / 2)


either_way = pytest.mark.parametrize("follows", [False, True])
in_each_pass = pytest.mark.parametrize("phase", ["copying", "verifying"])


@pytest.mark.parametrize("parallel", [1, 3, 64])
@pytest.mark.parametrize("alphabet", ["01", "\0\1a", "aé\uffff😀"])
def test_each_pass_reads_each_id_once(target, reads, parallel, alphabet):
    rng = random.Random(parallel)
    ids = {"".join(rng.choices(alphabet, k=rng.randint(1, 12))) for _ in range(COUNT)}
    with velocity.open() as source:
        source.create_collection("items").put_many((id, {}) for id in ids)
        assert velocity.copy(source, target, parallel=parallel).written == len(ids)
        assert sorted(reads) == sorted([*ids, *ids]) and contents(target) == contents(source)


@in_each_pass
def test_ranges_are_read_at_the_same_time(ends, phase, monkeypatch):
    read, met = pages.Page.read, threading.Event()
    barrier = threading.Barrier(3, met.set)

    def meeting(*arguments):
        if not met.is_set():
            barrier.wait(DEADLINE)
        return read(*arguments)

    def progress(state):
        if state.phase == phase and state.documents >= 100:
            monkeypatch.setattr(pages.Page, "read", meeting)

    velocity.copy(*ends, parallel=3, progress=progress)
    assert met.is_set()


@either_way
@in_each_pass
def test_resuming_repeats_nothing(ends, reads, follows, phase):
    stop_halfway(*ends, follows, phase)
    missing = COUNT - len(ends[1]["items"])
    assert run(*ends, follows) == velocity.CopyReport(["items"], COUNT, missing)
    assert len(reads) == 2 * COUNT and contents(ends[1]) == contents(ends[0])


def test_resuming_after_catching_up_reads_only_the_changes(ends, reads):
    items = ends[0]["items"]

    def abort():
        raise Interrupted

    with pytest.raises(Interrupted):
        follow(*ends, lambda: items.put("hot", {}), abort)
    items.put("hot", {})
    items.delete("000")
    ends[1]["items"].delete("001")
    assert run(*ends, True) == velocity.CopyReport(["items"], COUNT, 3, 1)
    assert len(reads) == 2 * COUNT and contents(ends[1]) == contents(ends[0])


@either_way
@in_each_pass
def test_resuming_from_another_database_at_the_same_path(tmp_path, follows, phase):
    source, target = tmp_path / "from", tmp_path / "to"
    with velocity.open(source) as db:
        add_items(db)
    stop_halfway(source, target, follows, phase)
    shutil.rmtree(source)
    with velocity.open(source) as db:
        add_items(db)
        assert run(source, target, follows).written == COUNT


def test_resuming_after_the_source_has_lost_its_last_write(tmp_path):
    source, target = tmp_path / "from", tmp_path / "to"
    with velocity.open(source) as db:
        add_items(db)
    shutil.copytree(source, tmp_path / "earlier")

    def abort():
        raise Interrupted

    with velocity.open(source) as db, pytest.raises(Interrupted):
        follow(db, target, lambda: db["items"].put("lost", {}), lambda: None, abort)
    shutil.rmtree(source)
    with velocity.open((tmp_path / "earlier").rename(source)) as db, velocity.open(target) as copy:
        db["items"].put("instead", {})
        run(db, copy, True)
        assert contents(copy) == contents(db)


@pytest.mark.parametrize("checkpoint", [None, "[1]", '{"later": 1}'])
def test_resuming_from_the_marker_of_another_release(ends, checkpoint):
    source, target = ends
    stop_halfway(*ends, False, "copying")
    removal = {"$unset": {"checkpoint": 1, "checkpoint_run": 1}}
    target[MARKER].update("items", {"checkpoint": checkpoint} if checkpoint else removal)
    source["items"].delete("000")
    assert run(*ends, False).deleted == 1 and contents(target) == contents(source)


@pytest.mark.parametrize("seed", range(12))
def test_interruptions_and_changes_at_random(tmp_path, seed):
    rng = random.Random(seed)
    with ExitStack() as stack:
        source, target = (
            stack.enter_context(
                velocity.open(tmp_path / name if rng.random() < 0.7 else ":memory:")
            )
            for name in ("from", "to")
        )
        fill(source)
        items = add_items(source)

        def change():
            churn(source, rng)
            items.put(f"{rng.randrange(2 * COUNT):03}", {})
            items.delete(f"{rng.randrange(COUNT):03}")

        def until(state):
            if follows and state.phase != "finishing":
                change()
            return rng.random() < 0.1

        for _ in range(200):
            follows = rng.random() < seed % 3 / 2
            try:
                report = run(source, target, follows, until)
                break
            except Interrupted:
                if rng.random() < 0.5:
                    change()
                if rng.random() < 0.2:
                    target["items"].delete(f"{rng.randrange(COUNT):03}")
                if rng.random() < 0.2:
                    rng.choice([source, target]).compact()
        assert contents(target) == contents(source)
        assert report.documents == sum(len(source[name]) for name in source)


def test_a_hot_collection_is_drained_while_the_copy_is_busy(target, monkeypatch, caplog):
    seen, add = [], feeds.Feed._add
    monkeypatch.setattr(feeds, "POLL", 0.001)
    monkeypatch.setattr(feeds.Feed, "_add", lambda *given: seen.append(add(*given)))

    def write_more_than_the_history_holds(state):
        while (count := len(seen)) < 60:
            source["hot"].put("counter", {"data": bytes(50_000)})
            eventually(lambda: len(seen) > count, every=0.001)

    with velocity.open(max_memory="16MiB") as source:
        add_items(source)
        source.create_collection("hot")
        assert run(source, target, True, write_more_than_the_history_holds).written == COUNT + 1
        assert not caplog.records and contents(target) == contents(source)


@pytest.mark.parametrize("phases", [["copying"], ["copying", "verifying"]])
def test_a_pass_keeps_its_place_when_history_is_lost(target, reads, phases, monkeypatch):
    monkeypatch.setattr(feeds, "POLL", DEADLINE)

    def overflow(state):
        for _ in range(40 * (state.phase in phases)):
            source["items"].put("000", {"data": bytes(50_000)})

    with velocity.open(max_memory="16MiB") as source:
        add_items(source)
        if "verifying" in phases:
            with pytest.raises(velocity.ConflictError, match="faster than the copy can follow"):
                run(source, target, True, overflow)
            assert len(target["items"]) == COUNT
        else:
            run(source, target, True, overflow)
            assert len(reads) <= 3 * COUNT and contents(target) == contents(source)
