"""run_crons and run_cron: starting the workflows of crons."""

from datetime import UTC, datetime, timedelta, timezone

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.threads import run_threads
from velocity import NotFoundError, QueryError, SchemaError
from velocity.py.colonyos import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ZERO_TIME,
    Conditions,
    Cron,
    FunctionSpec,
    WorkflowSpec,
)

START = datetime(2030, 1, 1, tzinfo=UTC)
MINUTE = timedelta(minutes=1)


def a_spec(colonyname="c", **dependencies):
    """A workflow spec as JSON. Each keyword maps a nodename to its parents."""
    return WorkflowSpec(
        colonyname=colonyname,
        functionspecs=[
            FunctionSpec(
                nodename=name,
                funcname="f",
                conditions=Conditions(
                    colonyname=colonyname, executortype="t", dependencies=list(parents)
                ),
            )
            for name, parents in (dependencies or {"a": ""}).items()
        ],
    ).to_json()


def added(adapter, name="cron", interval=60, spec=None, **fields):
    cron = Cron(
        cronid=name,
        name=name,
        colonyname="c",
        interval=interval,
        initiatorid="id",
        initiatorname="initiator",
        workflowspec=spec or a_spec(),
        **fields,
    )
    adapter.add_cron(cron)
    return name


def scheduled(adapter, name="cron", **fields):
    """Add a cron and check it once, so its first run is due a minute after START."""
    added(adapter, name, **fields)
    assert adapter.run_crons(START) == []
    return name


def nodes(adapter, graph):
    processes = [adapter.get_process_by_id(id) for id in graph.processids]
    return {each.spec.nodename: each for each in processes}


def test_first_check_only_schedules_next_run(adapter):
    id = scheduled(adapter)
    cron = adapter.get_cron_by_id(id)
    assert (cron.nextrun, cron.lastrun, cron.prevprocessgraphid) == (START + MINUTE, ZERO_TIME, "")
    assert adapter.count_waiting_process_graphs() == 0


def test_cron_starts_after_its_next_run_time(adapter):
    id = scheduled(adapter)
    assert adapter.run_crons(START + MINUTE) == []
    later = START + MINUTE + timedelta(seconds=1)
    [graph] = adapter.run_crons(later)
    cron = adapter.get_cron_by_id(id)
    assert (cron.nextrun, cron.lastrun, cron.prevprocessgraphid) == (
        later + MINUTE,
        later,
        graph.processgraphid,
    )
    stored = adapter.get_process_graph_by_id(graph.processgraphid)
    assert (stored.colonyname, stored.initiatorid, stored.initiatorname, stored.state) == (
        "c",
        "id",
        "initiator",
        WAITING,
    )
    assert adapter.run_crons(later) == []
    assert len(adapter.run_crons(later + 2 * MINUTE)) == 1


def test_starting_a_cron_is_one_transaction(adapter):
    id, graphs = scheduled(adapter), []
    changed = changes_of_one_step(
        adapter, lambda: graphs.extend(adapter.run_crons(START + 2 * MINUTE))
    )
    assert changed == {
        "crons": {id},
        "processes": set(graphs[0].processids),
        "processgraphs": {graphs[0].processgraphid},
    }


def test_expression_determines_next_run(adapter):
    id = scheduled(adapter, interval=-1, cronexpression="0 30 4 * * *")
    assert adapter.get_cron_by_id(id).nextrun == START.replace(hour=4, minute=30)
    assert len(adapter.run_crons(START.replace(hour=4, minute=31))) == 1
    assert adapter.get_cron_by_id(id).nextrun == START.replace(day=2, hour=4, minute=30)


def test_expression_uses_time_zone_of_now(adapter):
    id = added(adapter, interval=-1, cronexpression="0 30 4 * * *")
    adapter.run_crons(START.astimezone(timezone(timedelta(hours=2))))
    assert adapter.get_cron_by_id(id).nextrun == START.replace(hour=2, minute=30)


def test_cron_that_never_matches_is_never_started(adapter):
    id = scheduled(adapter, interval=-1, cronexpression="0 0 0 30 2 *")
    assert adapter.get_cron_by_id(id).nextrun == ZERO_TIME
    assert adapter.run_crons(START + timedelta(days=3000)) == []


def test_previous_leaf_output_becomes_root_input(adapter):
    id = scheduled(adapter, spec=a_spec(a="", b="", z="ab", y="a", x="b"))
    [graph] = adapter.run_crons(START + 2 * MINUTE)
    first = nodes(adapter, graph)
    assert all(each.input == [] for each in first.values())
    for name, process in first.items():
        adapter.set_output(process.processid, [name, {"of": name}])
    [graph] = adapter.run_crons(START + 4 * MINUTE)
    second = nodes(adapter, graph)
    expected = ["z", {"of": "z"}, "y", {"of": "y"}, "x", {"of": "x"}]
    assert second["a"].input == second["b"].input == expected
    assert second["x"].input == second["z"].input == []
    assert adapter.get_cron_by_id(id).prevprocessgraphid == graph.processgraphid


def test_removed_processes_contribute_no_output(adapter):
    scheduled(adapter, spec=a_spec(a="", b="a", c="a"))
    [graph] = adapter.run_crons(START + 2 * MINUTE)
    first = nodes(adapter, graph)
    for name, process in first.items():
        adapter.set_output(process.processid, [name])
    adapter.remove_process_by_id(first["b"].processid)
    [graph] = adapter.run_crons(START + 4 * MINUTE)
    assert nodes(adapter, graph)["a"].input == ["c"]
    adapter.remove_all_process_graphs_by_colony_name("c")
    [graph] = adapter.run_crons(START + 6 * MINUTE)
    assert nodes(adapter, graph)["a"].input == []


@pytest.mark.parametrize(
    "state, runs_again",
    [(WAITING, False), (RUNNING, False), (SUCCESS, True), (FAILED, True), (CANCELLED, True)],
)
def test_run_crons_waits_for_previous_graph_if_configured(adapter, state, runs_again):
    id = scheduled(adapter, waitforprevprocessgraph=True)
    scheduled(adapter, "hasty")
    first, _ = adapter.run_crons(START + 2 * MINUTE)
    adapter.set_process_graph_state(first.processgraphid, state)
    before = adapter.get_cron_by_id(id)
    assert len(adapter.run_crons(START + 4 * MINUTE)) == 1 + runs_again
    assert (adapter.get_cron_by_id(id) == before) is not runs_again
    adapter.remove_process_graph_by_id(first.processgraphid)
    assert len(adapter.run_crons(START + 4 * MINUTE)) == 1 - runs_again


def test_crons_run_in_insertion_order(adapter):
    for name in "cab":
        added(adapter, name, spec=a_spec(**{name: ""}))
    adapter.run_crons(START)
    graphs = adapter.run_crons(START + 2 * MINUTE)
    assert [list(nodes(adapter, graph)) for graph in graphs] == [["c"], ["a"], ["b"]]


@pytest.mark.parametrize(
    "bad, error",
    [
        ({"interval": -1, "cronexpression": "bad"}, QueryError),
        ({"spec": "no JSON"}, SchemaError),
        ({"spec": a_spec("another colony")}, SchemaError),
    ],
)
def test_invalid_cron_is_unchanged_and_does_not_block_others(adapter, bad, error):
    added(adapter, "bad", nextrun=START, **bad)
    added(adapter, "good", nextrun=START)
    before = adapter.get_cron_by_id("bad")
    with pytest.raises(error):
        adapter.run_crons(START + MINUTE)
    assert adapter.get_cron_by_id("bad") == before
    assert adapter.get_cron_by_id("good").lastrun == START + MINUTE
    assert adapter.count_waiting_process_graphs() == 1


def test_concurrent_callers_start_each_cron_once(adapter, scaled):
    for number in range(scaled(20)):
        added(adapter, f"{number}")
    for round in range(5):
        moment = START + 2 * round * MINUTE
        graphs = sum(run_threads(lambda _, at=moment: adapter.run_crons(at), 6), [])
        assert len(graphs) == (scaled(20) if round else 0)
    assert adapter.count_waiting_process_graphs() == 4 * scaled(20)


def test_a_removed_cron_is_not_started(adapter):
    adapter.remove_cron_by_id(scheduled(adapter))
    assert adapter.run_crons(START + 2 * MINUTE) == []


def test_naive_datetime_is_rejected(adapter):
    added(adapter)
    for run in (adapter.run_crons, adapter.run_generators):
        with pytest.raises(SchemaError, match="now"):
            run(datetime(2030, 1, 1))


def test_run_cron_starts_immediately(adapter):
    id = scheduled(adapter)
    other = scheduled(adapter, "other")
    graphs = []
    changed = changes_of_one_step(
        adapter, lambda: graphs.append(adapter.run_cron(id, START + MINUTE / 2))
    )
    assert changed["crons"] == {id} and len(changed["processgraphs"]) == 1
    cron = adapter.get_cron_by_id(id)
    assert cron.prevprocessgraphid == graphs[0].processgraphid
    assert (cron.lastrun, cron.nextrun) == (START + MINUTE / 2, START + MINUTE * 1.5)
    assert adapter.get_cron_by_id(other).lastrun == ZERO_TIME
    assert len(adapter.run_crons(START + MINUTE * 1.4)) == 1  # the other cron, on schedule
    added(adapter, "new")
    assert adapter.run_cron("new").state == WAITING  # not scheduled yet


@pytest.mark.parametrize(
    "state, runs_again", [(RUNNING, False), (SUCCESS, True), (CANCELLED, True)]
)
def test_run_cron_waits_for_previous_graph_if_configured(adapter, state, runs_again):
    id = scheduled(adapter, waitforprevprocessgraph=True)
    graph = adapter.run_cron(id)
    adapter.set_process_graph_state(graph.processgraphid, state)
    assert (adapter.run_cron(id) is not None) == runs_again


def test_run_cron_rejects_unknown_and_invalid_crons(adapter):
    added(adapter, "bad", spec="{")
    for id, error in (
        ("absent", NotFoundError),
        ("", NotFoundError),
        (None, SchemaError),
        ("bad", SchemaError),
    ):
        with pytest.raises(error):
            adapter.run_cron(id)
    with pytest.raises(SchemaError):
        adapter.run_cron("bad", "now")
