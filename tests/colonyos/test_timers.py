"""The periodic calls: time zones, errors, and idle calls."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from support.colonyos.processes import COLONY, add, spec, stored
from velocity import UniqueError
from velocity.py.colonyos import FAILED, ColonyOSAdapter, Cron, Generator, WorkflowSpec
from velocity.py.colonyos.storage.sequence import BLOCK
from velocity.py.colonyos.storage.store import now

STOCKHOLM = ZoneInfo("Europe/Stockholm")
SECOND, HOUR = timedelta(seconds=1), timedelta(hours=1)
WORKFLOW = WorkflowSpec(functionspecs=[spec(nodename="a", maxwaittime=7200)]).to_json()


def in_utc(*parts):
    return datetime(2030, *parts, tzinfo=UTC)


def add_cron(adapter, **fields):
    cron = Cron(colonyname=COLONY, workflowspec=WORKFLOW, **fields)
    adapter.add_cron(cron)
    return cron.cronid


def add_generator(adapter, **fields):
    generator = Generator(colonyname=COLONY, workflowspec=WORKFLOW, **fields)
    adapter.add_generator(generator)
    return generator.generatorid


@pytest.mark.parametrize(
    ("expression", "start", "runs"),
    [
        ("0 0 1 * * *", (3, 29, 12), [(3, 30, 0), (3, 31, 0), (3, 31, 23)]),
        ("0 0 2 * * *", (3, 29, 12), [(3, 30, 1), (4, 1, 0)]),  # skipped on the 31st
        ("0 0 2 * * *", (10, 26, 12), [(10, 27, 0), (10, 27, 1), (10, 28, 1), (10, 29, 1)]),
    ],
)
def test_cron_follows_daylight_saving(adapter, expression, start, runs):
    add_cron(adapter, cronexpression=expression)
    started = []
    for hours in range(66):
        moment = in_utc(*start) + hours * HOUR
        for graph in adapter.run_crons((moment + SECOND).astimezone(STOCKHOLM)):
            started.append(moment)
            process = adapter.get_process_by_id(graph.processids[0])
            assert process.waitdeadline == moment + SECOND + 2 * HOUR
    assert started == [in_utc(*each) for each in runs]


def test_delayed_manual_run_does_not_repeat_a_scheduled_one(adapter):
    noon = in_utc(1, 1, 12)
    id = add_cron(adapter, cronexpression="@hourly", nextrun=noon)
    assert len(adapter.run_crons(noon + SECOND)) == 1
    assert adapter.run_cron(id, noon - SECOND) is not None
    assert adapter.run_crons(noon + 2 * SECOND) == []


def test_idle_generator_wakes_for_its_timeout_and_for_another_adapter(adapter):
    id = add_generator(adapter, trigger=2, timeout=30)
    other = ColonyOSAdapter(adapter.db)
    other.pack_generator(id, "a")
    packed = adapter.get_generator_by_id(id).firstpack
    assert adapter.run_generators(packed) == adapter.run_generators(packed + 29 * SECOND) == []
    late = packed + 32 * SECOND
    assert len(adapter.run_generators(late)) == 1
    for due in (0, 1):
        assert adapter.run_generators(late) == []
        other.pack_generator(id, "b")
        assert len(adapter.run_generators(late)) == due


def test_arguments_keep_their_order_after_those_of_a_client_with_higher_numbers(adapter):
    id = add_generator(adapter, trigger=2)
    adapter.pack_generator(id, "first")
    adapter.db["generatorargs"].update_where({}, {"$inc": {"sequence": 5 * BLOCK}})
    adapter.pack_generator(id, "second")
    (graph,) = adapter.run_generators()
    assert adapter.get_process_by_id(graph.processids[0]).spec.args == ["first", "second"]


def test_broken_graph_does_not_stop_other_timeouts(adapter):
    specs = [spec(nodename=name, maxwaittime=1) for name in "ab"]
    graph = adapter.add_workflow(COLONY, WorkflowSpec(functionspecs=specs))
    adapter.remove_process_by_id(graph.processids[1])
    process = add(adapter, maxwaittime=1000)
    adapter.time_out_processes(now() + HOUR)
    assert stored(adapter, process).state == FAILED
    assert adapter.get_process_by_id(graph.processids[0]).state == FAILED
    assert adapter.get_process_graph_by_id(graph.processgraphid).state == FAILED


def test_error_does_not_stop_other_timeouts(adapter, request):
    workflow = WorkflowSpec(functionspecs=[spec(nodename="a", maxwaittime=1)])
    adapter.add_workflow(COLONY, workflow)
    adapter.time_out_processes(now() + HOUR)
    adapter.add_workflow(COLONY, workflow)
    graphs = adapter.db["processgraphs"]
    index = graphs.create_index("state", unique=True)  # no second graph can fail
    request.addfinalizer(lambda: graphs.drop_index(index))  # later tests may reuse the database
    process = add(adapter, maxwaittime=1000)
    with pytest.raises(UniqueError):
        adapter.time_out_processes(now() + HOUR)
    assert stored(adapter, process).state == FAILED


def test_cron_that_never_matches_is_not_rewritten(adapter):
    id = add_cron(adapter, cronexpression="0 0 0 30 2 *")
    assert adapter.run_crons() == []
    assert adapter.db["crons"][id].version == 1
