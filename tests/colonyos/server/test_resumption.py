"""A server finishes the removals that another has left unfinished."""

import pytest

from support.colonyos.removals import interrupt, put_records
from support.colonyos.sites import COLONY, spec


@pytest.mark.slow
def test_waiting_executor_is_woken_when_the_timer_has_finished_a_removal(site, adapter):
    put_records(adapter, "functions", colonyname=COLONY)
    interrupt(adapter.remove_executors_by_colony_name, COLONY)
    executor = site.add_executor("new")
    id = site.call(site.user, "submitfuncspec", spec=spec())["processid"]
    assert site.call(executor, "assignprocess", colonyname=COLONY, timeout=25)["processid"] == id
    assert len(adapter.db["functions"]) == 0
