"""Finding, counting and removing processes: results, their order, and index use."""

from datetime import timedelta

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import SIZES, add, claim, ids, stored
from velocity import QueryError, SchemaError
from velocity.py.colonyos import (
    CANCELLED,
    ENV,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    Attribute,
)
from velocity.py.colonyos.processes.candidates import (
    COUNT_MAX,
    QUEUE_ORDER,
    RESOURCE_MAX,
    candidates,
)
from velocity.py.colonyos.processes.finders import FIRST, order_of, state_filter
from velocity.py.colonyos.storage.collections import MAY_WAIT_FOR_A_TIME
from velocity.py.colonyos.storage.store import now
from velocity.py.embedded.collection import EmbeddedCollection

FINDERS = {
    WAITING: "waiting",
    RUNNING: "running",
    SUCCESS: "successful",
    FAILED: "failed",
    CANCELLED: "cancelled",
}


def find(adapter, state, colony="c", type="", label="", initiator="", count=100):
    return getattr(adapter, f"find_{FINDERS[state]}_processes")(
        colony, type, label, initiator, count
    )


def move_to_state(adapter, process, state):
    """Move a waiting process to a state through the normal transitions."""
    if state in (RUNNING, SUCCESS):
        adapter.assign("e", process)
    if state == SUCCESS:
        adapter.mark_successful(process.processid)
    if state == FAILED:
        adapter.mark_failed(process.processid, ["x"])
    if state == CANCELLED:
        adapter.mark_cancelled(process.processid)
    return process


@pytest.mark.parametrize("state", FINDERS)
def test_find_by_state_orders_and_limits_results(adapter, state):
    made = [add(adapter, priority=n % 3, waitforparents=n == 4) for n in range(7)]
    add(adapter, colony="other")
    changed = [made[n] for n in (3, 0, 6, 2, 5, 1, 4)]
    for process in changed:
        move_to_state(adapter, process, state)
    if state == WAITING:
        wanted = sorted(made, key=lambda p: p.prioritytime)
    else:
        wanted = changed if state == RUNNING else changed[::-1]
    assert ids(find(adapter, state)) == ids(wanted)
    assert ids(find(adapter, state, count=3)) == ids(wanted[:3])
    assert find(adapter, state, count=0) == []
    assert len(find(adapter, state, count=2**80)) == 7
    assert find(adapter, state, colony="none") == []
    with pytest.raises(QueryError):
        find(adapter, state, count=-1)


@pytest.mark.parametrize("state", FINDERS)
def test_ties_are_broken_by_insertion_order(adapter, state, monkeypatch):
    moment = now()
    for module in ("processes.lifecycle", "processes.queue"):
        monkeypatch.setattr(f"velocity.py.colonyos.{module}.now", lambda: moment)
    made = [add(adapter) for _ in range(5)]
    for process in made[::-1]:
        move_to_state(adapter, process, state)
    wanted = ids(made)
    assert ids(find(adapter, state)) == (wanted if state in (WAITING, RUNNING) else wanted[::-1])
    assert ids(adapter.get_processes()) == wanted[::-1]
    assert ids(adapter.find_processes_by_colony_name("c", 60, state)) == wanted


@pytest.mark.parametrize("state", FINDERS)
def test_only_the_first_nonempty_filter_applies(adapter, state):
    for type in ("a", "b"):
        for initiatorname in ("", "u", "v"):
            for label in ("", "l", "m"):
                move_to_state(
                    adapter,
                    add(adapter, type=type, initiatorname=initiatorname, label=label),
                    state,
                )
    of = lambda **by: [  # noqa: E731
        (p.spec.conditions.executortype, p.initiatorname, p.spec.label)
        for p in find(adapter, state, **by)
    ]
    assert len(of()) == 18
    assert {each[0] for each in of(type="a", initiator="u", label="l")} == {"a"}
    assert len(of(type="a", initiator="u", label="l")) == 9
    assert {each[1] for each in of(initiator="u", label="l")} == {"u"} and len(
        of(initiator="u")
    ) == 6
    assert {each[2] for each in of(label="l")} == {"l"} and len(of(label="l")) == 6
    assert of(type="none") == of(initiator="none") == of(label="none") == []


def test_unfiltered_list_merges_executor_types_in_order(adapter, monkeypatch):
    """Ties are in insertion order, which is reversed in lists that return the newest first."""
    made = [add(adapter, type=f"t{n * 2 % 3}", priority=n % 2) for n in range(9)]
    made.append(add(adapter, colony="other"))
    queue = sorted(made[:9], key=lambda each: each.prioritytime)
    assert ids(adapter.find_waiting_processes("c", "", "", "", 7)) == ids(queue[:7])
    moment = now()
    monkeypatch.setattr("velocity.py.colonyos.processes.lifecycle.now", lambda: moment)
    for process in made[::-1]:
        adapter.assign("e", process)
    assert ids(adapter.find_running_processes("c", "", "", "", 7)) == ids(made[:7])
    for process in made:
        adapter.mark_successful(process.processid)
    assert ids(adapter.find_successful_processes("c", "", "", "", 7)) == ids(made[8:1:-1])


def test_find_all_spans_colonies(adapter):
    made = [add(adapter, colony=f"c{n % 3}", priority=n % 2) for n in range(9)]
    queue = sorted(made, key=lambda p: p.prioritytime)
    assert ids(adapter.find_all_waiting_processes()) == ids(queue)
    for process in made[::-1]:
        adapter.assign("e", process)
    assert ids(adapter.find_all_running_processes()) == ids(made[::-1])
    assert adapter.find_all_waiting_processes() == []


def test_find_all_waiting_returns_at_most_1000(adapter):
    made = [add(adapter, colony=f"c{n % 2}") for n in range(1003)]
    assert ids(adapter.find_all_waiting_processes()) == ids(made[:1000])


def test_find_by_submission_age(adapter, monkeypatch):
    moment = now()
    made = []
    for age in (100, 50, 10):
        monkeypatch.setattr(
            "velocity.py.colonyos.processes.queue.now", lambda a=age: moment - timedelta(seconds=a)
        )
        made.append(add(adapter))
    monkeypatch.undo()
    assert ids(adapter.find_processes_by_colony_name("c", 60, WAITING)) == ids(made[1:])
    assert ids(adapter.find_processes_by_colony_name("c", 2**70, WAITING)) == ids(made)
    assert adapter.find_processes_by_colony_name("c", 0, WAITING) == []
    assert adapter.find_processes_by_colony_name("c", -(2**70), WAITING) == []
    assert adapter.find_processes_by_colony_name("c", 60, RUNNING) == []
    assert adapter.find_processes_by_colony_name("foreign", 60, WAITING) == []
    for process in made[::-1]:
        adapter.assign("e" if process is not made[1] else "other", process)
    assert ids(adapter.find_processes_by_executor_id("c", "e", 999, RUNNING)) == ids(
        [made[0], made[2]]
    )
    assert ids(adapter.find_processes_by_executor_id("c", "e", 60, RUNNING)) == ids([made[2]])
    assert adapter.find_processes_by_executor_id("c", "e", 999, SUCCESS) == []
    assert adapter.find_processes_by_executor_id("foreign", "e", 999, RUNNING) == []
    assert ids(adapter.get_processes()) == ids(made[::-1])


def test_counts_by_state_and_colony(adapter):
    for number, state in enumerate(FINDERS):
        for colony in ("c", "d", "d"):
            for graph in ("", "g"):
                for _ in range(number + 1):
                    move_to_state(adapter, add(adapter, colony=colony, processgraphid=graph), state)
    assert adapter.count_processes() == 90
    for number, (_, name) in enumerate(FINDERS.items()):
        assert getattr(adapter, f"count_{name}_processes")() == 6 * (number + 1)
        by_colony = getattr(adapter, f"count_{name}_processes_by_colony_name")
        assert (by_colony("c"), by_colony("d"), by_colony("")) == (
            2 * (number + 1),
            4 * (number + 1),
            0,
        )


# --- removal


def populate(adapter):
    """Add a process with an attribute for each (colony, graph, state), and one orphan attribute."""
    made = {}
    for colony in ("c", "d"):
        for graph in ("", "g"):
            for state in FINDERS:
                process = add(adapter, colony=colony, processgraphid=graph, env={"A": "1"})
                made[move_to_state(adapter, process, state).processid] = (colony, graph, state)
    adapter.add_attribute(Attribute.create("nobody", "c", "", ENV, "A", "1"))
    return made


ALL = set(FINDERS)
REMOVERS = {
    "remove_all_processes": ((), {"c", "d"}, {"", "g"}, ALL),
    "remove_all_processes_by_colony_name": (("c",), {"c"}, {""}, ALL),
    **{
        f"remove_all_{name}_processes_by_colony_name": (("c",), {"c"}, {""}, {state})
        for state, name in FINDERS.items()
    },
    "remove_all_processes_by_process_graph_id": (("g",), {"c", "d"}, {"g"}, ALL),
    "remove_all_processes_in_process_graphs_by_colony_name": (("c",), {"c"}, {"g"}, ALL),
    "remove_all_processes_in_process_graphs_by_colony_name_with_state": (
        ("c", FAILED),
        {"c"},
        {"g"},
        {FAILED},
    ),
}


@pytest.mark.parametrize("remover", REMOVERS)
def test_bulk_removal_deletes_matching_processes_and_their_attributes(adapter, remover):
    arguments, colonies, graphs, states = REMOVERS[remover]
    made = populate(adapter)
    gone = {
        id
        for id, (colony, graph, state) in made.items()
        if colony in colonies and graph in graphs and state in states
    }
    changed = changes_of_one_step(adapter, lambda: getattr(adapter, remover)(*arguments))
    assert changed["processes"] == gone and len(changed["attributes"]) == len(gone)
    assert {each.processid for each in adapter.get_processes()} == set(made) - gone
    targets = {each["targetid"] for each in adapter._data.attributes.scan()}
    assert targets == (set(made) - gone) | {"nobody"}
    getattr(adapter, remover)(*arguments)


def test_remove_by_id_deletes_process_and_attributes(adapter):
    made = populate(adapter)
    for id in ("absent", "", "x" * 4000):
        adapter.remove_process_by_id(id)
    one = next(iter(made))
    adapter.remove_process_by_id(one)
    assert adapter.get_process_by_id(one) is None and adapter.get_attributes(one) == []
    assert adapter.count_processes() == len(made) - 1


def test_remove_by_empty_graph_id_deletes_nothing(adapter):
    made = populate(adapter)
    adapter.remove_all_processes_by_process_graph_id("")
    adapter.remove_process_graph_by_id("")
    assert adapter.count_processes() == len(made)


# --- by index


@pytest.fixture
def filled(adapter):
    """Enough processes for a full collection scan to show in the query plan."""
    for n in range(600):
        process = add(
            adapter,
            type=f"t{n % 2}",
            label=f"l{n % 2}",
            initiatorname=f"i{n % 2}",
            processgraphid=f"g{n}" if n % 3 == 0 else "",
            maxwaittime=int(n % 50 == 1),
            conditions={
                "executornames": ["e"] if n % 5 == 0 else [],
                "mem": f"{n}Mi",
                "locationname": ["", "Home", "away"][n % 3],
            },
        )
        if n % 10 == 0:
            adapter.assign(f"e{n % 20}", process)
    return adapter


@pytest.mark.needs("internals")
def test_candidate_queries_use_queue_index(filled):
    for names in ((None,), ("e",), (None, "e")):
        for location in ("", "HOME"):
            for sizes in ((RESOURCE_MAX,) * 3 + (COUNT_MAX,) * 3, (4000, 2**40, 2**40, 1, 2, 3)):
                where = candidates("c", "t1", names, location, *sizes)
                plan = filled._data.processes.explain(where, sort=QUEUE_ORDER, limit=1)
                assert (plan["plan"], plan["index"], plan["order"]) == (
                    "index",
                    ["queue"],
                    "index",
                ), plan
                assert plan["documents_examined"] <= 8


@pytest.mark.needs("internals")
@pytest.mark.parametrize(
    ("by", "index"),
    [
        ({"executor_type": "t1"}, "listing"),
        ({"initiator": "i1"}, "listing_initiator"),
        ({"label": "l1"}, "listing_label"),
    ],
)
@pytest.mark.parametrize("state", FINDERS)
def test_state_queries_use_listing_indexes(filled, state, by, index):
    where = state_filter(state, "c", **{"executor_type": "", "label": "", "initiator": "", **by})
    plan = filled._data.processes.explain(where, sort=order_of(state), limit=10)
    assert plan["plan"] == "index" and plan["documents_examined"] <= 11, plan
    if state == WAITING:  # some other states are empty, so any index may be chosen
        assert (plan["index"], plan["order"], plan["covered"]) == ([index], "index", True)


@pytest.mark.needs("internals")
def test_other_queries_use_indexes(filled):
    processes = filled._data.processes
    recent = {"$gte": now() - timedelta(seconds=60)}
    for where, sort, index in (
        ({"state": RUNNING}, FIRST, "listing"),
        (
            {"colonyname": "c", "state": RUNNING, "submissiontime": {"$gte": now()}},
            ["submissiontime", "sequence"],
            "submitted",
        ),
        (
            {
                "assignedexecutorid": "e0",
                "colonyname": "c",
                "state": RUNNING,
                "submissiontime": recent,
            },
            ["submissiontime", "sequence"],
            "assigned",
        ),
        ({"processgraphid": "g30"}, None, "graph"),
        ({**MAY_WAIT_FOR_A_TIME, "waitdeadline": {"$lt": now()}}, None, "waitdeadline"),
    ):
        plan = processes.explain(where, sort=sort)
        assert plan["plan"] in ("index", "intersection") and index in plan["index"], (where, plan)
        assert plan["documents_examined"] <= 320


@pytest.mark.needs("internals")
def test_counts_examine_no_documents(filled, monkeypatch):
    for method in ("_count_filter", "_count_plan"):  # these examine documents
        monkeypatch.setattr(EmbeddedCollection, method, None)
    assert (
        filled.count_running_processes() == 60 == filled.count_running_processes_by_colony_name("c")
    )
    assert (
        filled.count_waiting_processes()
        == 540
        == filled.count_waiting_processes_by_colony_name("c")
    )


def test_wrong_argument_types_are_rejected(adapter):
    process = add(adapter)
    before = stored(adapter, process)
    for call in (
        lambda: adapter.find_processes_by_colony_name("c", "60", 0),
        lambda: adapter.find_processes_by_colony_name("c", 60, "0"),
        lambda: adapter.find_candidates("c", "t", "", "1", *SIZES[1:], 1),
        lambda: claim(adapter, cpu=None),
        lambda: claim(adapter, location=None),
        lambda: adapter.find_waiting_processes("c", None, "", "", 1),
        lambda: adapter.set_process_state(process.processid, "0"),
    ):
        with pytest.raises(SchemaError):
            call()
    assert stored(adapter, process) == before
