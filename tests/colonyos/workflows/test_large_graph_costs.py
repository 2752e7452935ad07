"""An operation on a whole workflow is linear in its size, and independent of other workflows."""

import sys
from contextlib import contextmanager

import pytest

from support.colonyos.fans import WIDTH, fan
from support.colonyos.processes import COLONY, TYPE
from velocity import Config
from velocity._core import engine
from velocity.colonyos import ColonyOSAdapter, Executor

pytestmark = pytest.mark.slow


def work_per_task(adapter, width) -> dict[tuple[str, str], float]:
    """Return the work by operation and unit."""
    work, calls = {}, 0

    def count(*_):
        nonlocal calls
        calls += 1

    def totals():
        stats = adapter.db.stats()
        written = stats.live_bytes + stats.garbage_bytes
        return {"examined": engine.work_examined(), "calls": calls, "bytes": written}

    @contextmanager
    def measured(name):
        before = totals()
        sys.setprofile(count)
        try:
            yield
        finally:
            sys.setprofile(None)
        work.update({(name, unit): (it - before[unit]) / width for unit, it in totals().items()})

    workflow = fan(width)
    with measured("submit"):
        id = adapter.add_workflow(COLONY, workflow).processgraphid
    with measured("draw"):
        adapter.draw_process_graph(id)
    with measured("release"):
        adapter.close_successful(adapter.assign_process(COLONY, "e").processid)
    with measured("cancel"):
        adapter.cancel_process_graph(id)
    adapter.add_workflow(COLONY, workflow)
    with measured("fail"):
        adapter.close_failed(adapter.assign_process(COLONY, "e").processid, ["error"])
    return work


def test_the_work_per_task_does_not_grow(tmp_path):
    with ColonyOSAdapter(Config(tmp_path), defer_heartbeats=True) as adapter:
        adapter.add_executor(Executor("e", TYPE, "e", COLONY))
        engine.work_count_start()
        first = work_per_task(adapter, WIDTH)
        assert first["cancel", "examined"] >= 1 and first["submit", "bytes"] > 100
        for width in (10 * WIDTH, WIDTH):  # the last one runs beside the large ones
            for key, work in work_per_task(adapter, width).items():
                assert work <= 1.3 * first[key] + 0.1, (key, width)
