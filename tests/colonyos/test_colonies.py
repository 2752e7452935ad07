"""Colonies: names are unique, and removing a colony removes its records atomically."""

import dataclasses
import errno
import threading

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.records import REMOVED, STAYS, belongings, fill_colony, put_record
from support.faults import fault
from support.threads import run_threads
from velocity import Config, DuplicateKeyError, NotFoundError, SchemaError, StorageError
from velocity.py.colonyos import Colony, ColonyOSAdapter, User


def test_a_colony_reads_back_as_added(adapter):
    given = Colony("1", "c")
    assert adapter.add_colony(given) is None
    assert adapter.get_colony_by_id("1") == given
    assert adapter.get_colony_by_name("c") == given
    assert adapter.get_colonies() == [given]
    assert adapter.count_colonies() == 1


def test_empty_id_is_generated(adapter):
    given = Colony(name="c")
    adapter.add_colony(given)
    assert len(given.colonyid) == 64
    assert adapter.get_colony_by_id(given.colonyid) == given


def test_name_is_unique_but_id_is_not(adapter):
    adapter.add_colony(Colony("1", "c"))
    rejected = Colony("", "c")
    with pytest.raises(DuplicateKeyError, match="'c'.*already exists"):
        adapter.add_colony(rejected)
    assert rejected.colonyid == ""
    adapter.add_colony(Colony("1", "d"))
    assert adapter.get_colonies() == [Colony("1", "c"), Colony("1", "d")]
    assert adapter.get_colony_by_id("1").name == "c"  # the oldest


def test_concurrent_duplicate_adds_have_one_winner(adapter):
    def attempt(number):
        try:
            adapter.add_colony(Colony(str(number), "c"))
            return True
        except DuplicateKeyError:
            return False

    won = run_threads(attempt, 8)
    assert won.count(True) == 1
    assert adapter.get_colonies() == [Colony(str(won.index(True)), "c")]


def test_colonies_are_in_insertion_order(adapter):
    for name in ("z", "a", "m"):
        adapter.add_colony(Colony(name, name))
    assert [each.name for each in adapter.get_colonies()] == ["z", "a", "m"]
    adapter.rename_colony("z", "b")
    assert [each.name for each in adapter.get_colonies()] == ["b", "a", "m"]


def test_missing_records(adapter):
    assert adapter.get_colonies() == []
    assert adapter.count_colonies() == 0
    for name in ("c", "", "x" * 3000):
        assert adapter.get_colony_by_id(name) is None
        assert adapter.get_colony_by_name(name) is None
        adapter.rename_colony(name, "d")
        adapter.change_colony_id(name, "1", "2")
        with pytest.raises(NotFoundError, match=f"colony {name!r} does not exist"):
            adapter.remove_colony_by_name(name)
    assert adapter.get_colonies() == []


def test_rename_changes_only_the_colony_record(adapter):
    adapter.add_colony(Colony("1", "c"))
    adapter.add_user(User("c", "2", "u"))
    adapter.rename_colony("c", "d")
    assert adapter.get_colony_by_name("c") is None
    assert adapter.get_colony_by_name("d") == Colony("1", "d")
    assert [each.name for each in adapter.get_users_by_colony_name("c")] == ["u"]
    assert adapter.get_users_by_colony_name("d") == []


def test_rename_rejects_existing_name(adapter):
    adapter.add_colony(Colony("1", "c"))
    adapter.add_colony(Colony("2", "d"))
    with pytest.raises(DuplicateKeyError, match="'d'.*already exists"):
        adapter.rename_colony("c", "d")
    adapter.rename_colony("c", "c")
    assert adapter.get_colonies() == [Colony("1", "c"), Colony("2", "d")]


def test_change_id_requires_matching_name_and_old_id(adapter):
    adapter.add_colony(Colony("1", "c"))
    adapter.add_colony(Colony("1", "d"))
    adapter.change_colony_id("c", "2", "3")
    adapter.change_colony_id("e", "1", "3")
    assert adapter.get_colony_by_id("3") is None
    adapter.change_colony_id("c", "1", "3")
    assert adapter.get_colonies() == [Colony("3", "c"), Colony("1", "d")]
    assert adapter.get_colony_by_id("1").name == "d"


def test_returned_objects_are_copies(adapter):
    given = Colony("1", "c")
    adapter.add_colony(given)
    given.name = "changed"
    adapter.get_colony_by_id("1").name = "changed"
    adapter.get_colonies()[0].colonyid = "changed"
    assert adapter.get_colony_by_name("c") == Colony("1", "c")


@pytest.mark.parametrize("bad", [None, {}, "c", 5, Colony])
def test_non_colony_is_rejected(adapter, bad):
    with pytest.raises(SchemaError, match="colony"):
        adapter.add_colony(bad)
    assert adapter.get_colonies() == []


@pytest.mark.parametrize("field", ["colonyid", "name"])
@pytest.mark.parametrize("bad", [None, 5, b"x", "\ud800"], ids=repr)
def test_fields_must_be_strings(adapter, field, bad):
    with pytest.raises(SchemaError, match=field):
        adapter.add_colony(dataclasses.replace(Colony("1", "c"), **{field: bad}))
    assert adapter.get_colonies() == []


@pytest.mark.parametrize("bad", [None, 5, b"c", {"$gt": ""}, "\ud800"], ids=repr)
def test_arguments_must_be_strings(adapter, bad):
    adapter.add_colony(Colony("1", "c"))
    for method in (
        adapter.get_colony_by_id,
        adapter.get_colony_by_name,
        adapter.remove_colony_by_name,
    ):
        with pytest.raises(SchemaError):
            method(bad)
    for arguments in [(bad, "d"), ("c", bad)]:
        with pytest.raises(SchemaError):
            adapter.rename_colony(*arguments)
    for arguments in [(bad, "1", "2"), ("c", bad, "2"), ("c", "1", bad)]:
        with pytest.raises(SchemaError):
            adapter.change_colony_id(*arguments)
    assert adapter.get_colonies() == [Colony("1", "c")]


@pytest.mark.needs("long_batches")
def test_remove_deletes_dependent_records_atomically(adapter):
    fill_colony(adapter, "c")
    fill_colony(adapter, "other")
    before, other = belongings(adapter, "c"), belongings(adapter, "other")
    assert all(before.values())
    changed = changes_of_one_step(adapter, lambda: adapter.remove_colony_by_name("c"))
    assert changed == {name: before[name] for name in REMOVED}
    after = belongings(adapter, "c")
    assert after == {name: before[name] if name in STAYS else set() for name in before}
    assert belongings(adapter, "other") == other
    with pytest.raises(NotFoundError):
        adapter.remove_colony_by_name("c")


def test_remove_deletes_attributes_of_removed_processes(adapter):
    put_record(adapter, "colonies", "1", name="c")
    for process, colony in [("p", "c"), ("q", "c"), ("r", "d")]:
        put_record(adapter, "processes", process, colonyname=colony)
        put_record(adapter, "attributes", f"of {process}", targetid=process, targetcolonyname="e")
    put_record(adapter, "attributes", "of nobody", targetid="gone", targetcolonyname="c")
    adapter.remove_colony_by_name("c")
    assert list(adapter._data.processes) == ["r"]
    assert list(adapter._data.attributes) == ["of r"]


def test_remove_after_rename_keeps_records_under_old_name(adapter):
    fill_colony(adapter, "c")
    adapter.rename_colony("c", "d")
    adapter.remove_colony_by_name("d")
    kept = belongings(adapter, "c")
    assert {name for name, ids in kept.items() if not ids} == {"colonies"}


def test_failed_removal_removes_nothing(tmp_path):
    """The sync fails, so all records remain, even after a reopen."""
    config = Config(data_dir=str(tmp_path / "d"), storage_mode="persistent", sync_writes=True)
    adapter = ColonyOSAdapter(config)
    fill_colony(adapter, "c")
    before = belongings(adapter, "c")
    with fault("commit", errno.EIO):
        with pytest.raises(StorageError):
            adapter.remove_colony_by_name("c")
        assert belongings(adapter, "c") == before
    with pytest.raises(StorageError):  # close reports the failed write
        adapter.close()
    with ColonyOSAdapter(config) as adapter:
        assert belongings(adapter, "c") == before
        adapter.remove_colony_by_name("c")
    with ColonyOSAdapter(config) as adapter:
        assert {name for name, ids in belongings(adapter, "c").items() if ids} == STAYS


def test_remove_completes_despite_concurrent_writers(adapter, scaled):
    """Concurrent writes to the colony's documents cannot starve the removal."""
    each = scaled(500)
    fill_colony(adapter, "c", each)
    gone = threading.Event()

    def work(number):
        if number == 0:
            try:
                adapter.remove_colony_by_name("c")
            finally:
                gone.set()
            return
        processes = adapter._data.processes
        while not gone.is_set():
            for at in range(number, each, 7):
                processes.find_one_and_update({"_id": f"c processes {at}"}, {"$inc": {"nodes": 1}})

    run_threads(work, 4)
    assert {name for name, ids in belongings(adapter, "c").items() if ids} == STAYS
