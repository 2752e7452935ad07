"""Pauses: a paused colony assigns no processes, even after a restart."""

import pytest

from support.colonyos.processes import add, claim
from support.threads import run_threads
from velocity import Config, NotFoundError, SchemaError
from velocity.py.colonyos import Colony, ColonyOSAdapter, Executor


def executor(adapter, colony="c"):
    adapter.add_executor(
        Executor(executorid=f"e of {colony}", executorname="e", executortype="t", colonyname=colony)
    )


def test_paused_colony_assigns_nothing_until_resumed(adapter):
    for colony in "cd":
        executor(adapter, colony)
        add(adapter, colony=colony)
    adapter.pause_assignments("c")
    adapter.pause_assignments("c")
    assert adapter.are_assignments_paused("c") and not adapter.are_assignments_paused("d")
    assert adapter.assign_process("c", "e") is None
    assert (
        adapter.get_executor_by_name("c", "e").lastheardfromtime.year > 1
    )  # the heartbeat is still recorded
    assert adapter.assign_process("d", "e") is not None
    with pytest.raises(NotFoundError):
        adapter.assign_process("c", "absent")
    adapter.resume_assignments("c")
    adapter.resume_assignments("c")
    assert not adapter.are_assignments_paused("c")
    assert adapter.assign_process("c", "e") is not None


def test_select_and_assign_ignores_pause(adapter):
    add(adapter)
    adapter.pause_assignments("c")
    assert claim(adapter) is not None


def test_pause_survives_restart(tmp_path):
    config = Config(data_dir=str(tmp_path / "db"), storage_mode="persistent")
    with ColonyOSAdapter(config) as adapter:
        executor(adapter, "é:")
        add(adapter, colony="é:")
        adapter.pause_assignments("é:")
    with ColonyOSAdapter(config) as adapter:
        assert adapter.are_assignments_paused("é:")
        assert adapter.assign_process("é:", "e") is None
        adapter.resume_assignments("é:")
        assert adapter.assign_process("é:", "e") is not None


def test_pause_is_cleared_by_colony_removal_and_drop(adapter):
    adapter.add_colony(Colony("id", "c"))
    for end in (lambda: adapter.remove_colony_by_name("c"), adapter.drop):
        adapter.pause_assignments("c")
        end()
        assert not adapter.are_assignments_paused("c")


def test_concurrent_pauses_are_all_recorded(adapter):
    run_threads(lambda n: adapter.pause_assignments(f"c{n}"), 8)
    assert all(adapter.are_assignments_paused(f"c{n}") for n in range(8))


def test_colony_name_must_be_a_string(adapter):
    for call in (
        adapter.pause_assignments,
        adapter.resume_assignments,
        adapter.are_assignments_paused,
    ):
        with pytest.raises(SchemaError):
            call(None)
