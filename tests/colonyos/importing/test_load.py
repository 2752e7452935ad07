"""load stores objects as given, and work continues from them."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from support.colonyos.site_objects import COLONY, QUEUE, WORKER, at, drain, process, site, stored
from velocity import DatabaseClosedError, DuplicateKeyError, QueryError, SchemaError
from velocity import colonyos as c
from velocity.py.colonyos.admin.loading import BATCH
from velocity.py.colonyos.storage.collections import LAYOUTS


@pytest.fixture
def loaded(adapter):
    adapter.load(site())
    return adapter


def ids(processes):
    return [each.processid for each in processes]


def test_every_type_is_stored_as_given(adapter):
    objects = site()
    assert adapter.load(iter(objects)) == len(objects)
    assert stored(adapter) == site() == objects
    assert all(len(adapter.db[name]) for name in LAYOUTS)


def test_the_queue_and_the_listings_keep_their_order(loaded):
    assert ids(loaded.find_running_processes(COLONY, "", "", "", 9)) == ["parent", "overdue"]
    assert ids(loaded.find_successful_processes(COLONY, "", "", "", 9)) == ["done", "done-earlier"]
    loaded.add_process(process("later", 0))
    assert drain(loaded) == [*QUEUE[:-1], "lowly", "later"]


def test_a_running_workflow_continues(loaded):
    loaded.close_successful("parent", ["result"], executor_id="worker-id")
    assert [each.state for each in loaded.get_attributes("parent")] == [c.SUCCESS]
    assert "child" in drain(loaded)
    loaded.close_successful("child")
    graph = loaded.get_process_graph_by_id("graph")
    assert (graph.state, graph.starttime) == (c.SUCCESS, at(25))


def test_deadlines_and_retries_continue(loaded):
    assert loaded.time_out_processes(at(131)) == []
    [requeued] = loaded.time_out_processes(at(132))
    assert (requeued.processid, requeued.state, requeued.retries) == ("overdue", c.WAITING, 2)
    [failed] = loaded.time_out_processes(at(1001))
    assert (failed.processid, failed.state) == ("impatient", c.FAILED)


def test_generators_and_crons_continue(loaded):
    [graph] = loaded.run_generators()
    assert loaded.get_process_by_id(graph.rootprocessids[0]).spec.args == ["å z", "å a"]
    assert loaded.run_crons(at(69)) == []
    assert len(loaded.run_crons(at(71))) == 1


@pytest.mark.parametrize(("last", "following"), [(0, 42), (5, 42), (99, 100)])
def test_later_files_get_higher_numbers(loaded, last, following):
    loaded.load([c.File("oldest", COLONY, "/data", "a:b", sequencenr=1)], last_sequencenr=last)
    assert loaded.create_snapshot(COLONY, "/data", "now").fileids == ["new"]
    loaded.add_file(c.File("newest", COLONY, "/data", "a:b"))
    [latest] = loaded.get_latest_file_by_name(COLONY, "/data", "a:b")
    assert (latest.fileid, latest.sequencenr) == ("newest", following)


def test_retention_uses_the_given_times(adapter):
    def attribute(key):
        return replace(c.Attribute.create("p", COLONY, "", c.OUT, key, ""), state=c.SUCCESS)

    old, new = (c.Log("p", COLONY, WORKER, each) for each in ("old", "new"))
    adapter.load([(old, at(0)), new, (attribute("old"), at(0)), attribute("new")])
    adapter.apply_retention_policy(int((datetime.now(UTC) - at(86_400)).total_seconds()))
    assert adapter.get_logs_by_process_id("p", 9) == [new]
    assert adapter.get_attributes("p") == [attribute("new")]


def test_an_attribute_keeps_its_state_until_its_process_changes(loaded):
    loaded.close_failed("overdue", [])
    loaded.load([c.Attribute.create("overdue", COLONY, "", c.OUT, "key", "")])
    assert loaded.get_attribute("overdue", "key", c.OUT).state == c.PENDING


def test_env_without_attributes_is_stored(adapter):
    adapter.load([process("p", 0, spec={"env": {"A": "1"}}, state=c.FAILED)])
    found = adapter.get_process_by_id("p")
    assert (found.spec.env, [each.state for each in found.attributes]) == ({"A": "1"}, [c.FAILED])


def test_batches_are_bounded_and_atomic(adapter):
    def logs():
        for number in range(BATCH + 2):
            yield c.Log("p", COLONY, WORKER, "", number)
        assert adapter.count_logs(COLONY) == BATCH
        yield c.Log("p", COLONY, WORKER, 7)

    with pytest.raises(SchemaError, match="message"):
        adapter.load(logs())
    assert adapter.count_logs(COLONY) == BATCH


def test_existing_objects_are_not_replaced(loaded):
    for each in {type(each): each for each in site() if type(each) is not c.Log}.values():
        with pytest.raises(DuplicateKeyError):
            loaded.load([each])
    assert stored(loaded) == site()


@pytest.mark.parametrize(
    ("objects", "message"),
    [
        (c.Colony(), "objects must be an iterable, got Colony"),
        ([c.FunctionSpec()], "must be a stored ColonyOS type, got FunctionSpec"),
        ([(c.Colony(), at(0))], "must be a stored ColonyOS type, got tuple"),
        ([()], "must be a stored ColonyOS type, got tuple"),
        ([(c.Log(), datetime(2024, 1, 1))], "the time added must be a timezone-aware datetime"),
        ([c.Process(state=5)], "process.state must be between 0 and 4, got 5"),
        ([c.ProcessGraph(state=-1)], "process_graph.state must be between 0 and 4, got -1"),
        ([c.Process(endtime=None)], "process.endtime must be a timezone-aware datetime"),
        ([c.File(sequencenr="1")], "file.sequencenr must be"),
    ],
)
def test_invalid_objects_are_rejected(adapter, objects, message):
    with pytest.raises(SchemaError, match=message):
        adapter.load(objects)


def test_invalid_calls_are_rejected(adapter):
    with pytest.raises(QueryError, match="last_sequencenr must be a non-negative integer"):
        adapter.load([], last_sequencenr=-1)
    adapter.close()
    with pytest.raises(DatabaseClosedError):
        adapter.load([])
