"""Steps that use the counters have the same results as steps that walk the whole graph."""

import random
from datetime import UTC, datetime, timedelta

import pytest

from support.colonyos.processes import spec
from support.colonyos.shapes import have_succeeded, run_task, workflow
from velocity import Config, ConflictError, VelocityError
from velocity import colonyos as c
from velocity.py.colonyos.scheduling.long_polls import undo_assignment
from velocity.py.colonyos.storage.batches import BATCH
from velocity.py.colonyos.storage.store import now
from velocity.py.colonyos.workflows import counters, graph_transitions
from velocity.py.colonyos.workflows.graph_transitions import resolve_graph


class Run:
    """A random workflow, and random calls on it. Equal seeds make equal calls."""

    def __init__(self, adapter, seed):
        self.adapter, self.random = adapter, random.Random(seed)
        adapter.add_executor(c.Executor("e", "t", "e", "c"))
        names = [f"n{n}" for n in range(self.random.randint(1, 12))]
        density, specs = self.random.random() ** 2, []
        for at, name in enumerate(names):
            parents = {"dependencies": [it for it in names[:at] if self.random.random() < density]}
            specs.append(spec(nodename=name, conditions=parents, maxexectime=600, maxretries=2))
        self.random.shuffle(specs)
        graph = adapter.add_workflow("c", c.WorkflowSpec("c", specs))
        self.graph, self.ids = graph.processgraphid, graph.processids
        self.rare = self.random.sample(sorted(RARE), 3)

    def call(self):
        name = self.random.choice([*COMMON] * 8 + self.rare)
        try:
            (COMMON | RARE)[name](self.adapter, self)
        except VelocityError as error:
            return name, type(error)
        return name, None

    def members(self):
        return [each for each in map(self.adapter.get_process_by_id, self.ids) if each]

    def pick(self, state=None):
        found = [each for each in self.members() if state in (None, each.state)]
        return self.random.choice(found or [c.Process("absent")])

    def id(self, state=None):
        return self.pick(state).processid

    def some(self):
        return self.random.sample(self.ids, min(len(self.ids), self.random.randrange(3)))

    def new(self, **fields):
        self.ids.append(f"added{len(self.ids)}")
        return c.Process(self.ids[-1], spec=spec(), processgraphid=self.graph, **fields)

    def add_child(self, child="", insert=False, **fields):
        parent = self.id(c.RUNNING)
        self.adapter.add_child(self.graph, parent, child, self.new(**fields), "e", insert)

    def resolve(self):
        if graph := self.adapter.get_process_graph_by_id(self.graph):
            graph.set_storage(self.adapter)
            graph.resolve()

    def add_graph_again(self):
        if graph := self.adapter.get_process_graph_by_id(self.graph):
            self.adapter.db["processgraphs"].delete(self.graph)
            self.adapter.add_process_graph(graph)

    def replace_executor(self):
        self.adapter.remove_executor_by_name("c", "e")
        self.adapter.add_executor(c.Executor("e", "t", "e", "c"))

    def outcome(self):
        graph = self.adapter.get_process_graph_by_id(self.graph)
        return graph and graph.state, [
            (self.ids.index(it.processid), it.state, it.waitforparents, it.input, len(it.errors))
            for it in self.members()
        ]


COMMON = {
    "assign_process": lambda a, run: a.assign_process("c", "e"),
    "close": lambda a, run: a.close_successful(run.id(c.RUNNING), [run.random.randrange(999)]),
}
RARE = {
    "close again": lambda a, run: a.close_successful(run.id(c.SUCCESS)),
    "close_failed": lambda a, run: a.close_failed(run.id(), ["why"]),
    "cancel": lambda a, run: a.cancel_process_graph(run.graph),
    "time out": lambda a, run: a.handle_timeouts(datetime.now(UTC) + timedelta(hours=1)),
    "put back": lambda a, run: undo_assignment(a, run.pick(c.RUNNING)),
    "remove executor": lambda a, run: run.replace_executor(),
    "add leaf": lambda a, run: run.add_child(),
    "add finished leaf": lambda a, run: run.add_child(state=run.random.randrange(5)),
    "add parent": lambda a, run: run.add_child(run.id(c.WAITING)),
    "insert": lambda a, run: run.add_child(insert=True),
    "retention": lambda a, run: a.apply_retention_policy(0),
    "remove": lambda a, run: a.remove_process_by_id(run.id()),
    "remove state": lambda a, run: (
        a.remove_all_processes_in_process_graphs_by_colony_name_with_state("c", run.pick().state)
    ),
    "load": lambda a, run: a.load([run.new(parents=run.some())]),
    "add_process": lambda a, run: a.add_process(run.new(children=run.some())),
    "add_process_graph": lambda a, run: run.add_graph_again(),
    "select_and_assign": lambda a, run: a.select_and_assign("c", "e", "e", "t", ""),
    "assign": lambda a, run: a.assign("e", run.pick()),
    "unassign": lambda a, run: a.unassign(run.pick()),
    "reset_process": lambda a, run: a.reset_process(run.pick()),
    "mark_successful": lambda a, run: a.mark_successful(run.id(c.RUNNING)),
    "mark_failed": lambda a, run: a.mark_failed(run.id(), []),
    "mark_cancelled": lambda a, run: a.mark_cancelled(run.id()),
    "set_process_state": lambda a, run: a.set_process_state(run.id(), run.random.randrange(5)),
    "set graph state": lambda a, run: a.set_process_graph_state(run.graph, run.random.randrange(5)),
    "set_parents": lambda a, run: a.set_parents(run.id(), run.some()),
    "set_children": lambda a, run: a.set_children(run.id(), run.some()),
    "set waiting": lambda a, run: a.set_wait_for_parents(run.id(), run.random.random() < 0.5),
    "resolve": lambda a, run: run.resolve(),
}


@pytest.mark.parametrize(
    "seeds", [range(15), pytest.param(range(15, 400), marks=pytest.mark.slow)], ids=["few", "many"]
)
def test_counters_agree_with_the_full_walk(seeds):
    config = Config(storage_mode="memory-only")
    for seed in seeds:
        with c.ColonyOSAdapter(config) as one, c.ColonyOSAdapter(config) as other:
            counted, walked, calls = Run(one, seed), Run(other, seed), []
            for _ in range(45):
                other.db["processgraphs"].update_where({}, {"resolved": False})
                calls.append(counted.call())
                found = calls[-1], counted.outcome()
                assert found == (walked.call(), walked.outcome()), (seed, calls)


def started(adapter, shape, size):
    """Submit a workflow, and return the ids of the first two processes, which are running."""
    adapter.add_executor(c.Executor("e", "t", "e", "c"))
    adapter.add_workflow("c", workflow(shape, size))
    return [adapter.assign_process("c", "e").processid for _ in range(2)]


def uncommitted_close(adapter, id):
    step = adapter._begin()
    process = step.get("processes", id)
    step.update("processes", id, {"state": c.SUCCESS})
    resolve_graph(adapter._data, step, process, now())
    return step


@pytest.mark.parametrize(("shape", "size"), [("fan-in", 3), ("sweep", 2)])
def test_the_last_two_steps_cannot_both_leave_the_rest_to_the_other(adapter, shape, size):
    one, other = [uncommitted_close(adapter, id) for id in started(adapter, shape, size)]
    one.commit()
    with pytest.raises(ConflictError):
        other.commit()


@pytest.mark.parametrize("shape", ["fan-in", "sweep", "layers", "shared-1", "shared-5"])
def test_earlier_steps_do_not_conflict(adapter, shape):
    for step in [uncommitted_close(adapter, id) for id in started(adapter, shape, 16)]:
        step.commit()
    assert adapter.count_successful_processes() == 2


@pytest.mark.parametrize("width", [1, BATCH + 1])
def test_a_parent_that_is_overtaken_does_not_walk_the_workflow(monkeypatch, width):
    after = {"dependencies": ["t0", "t1"]}
    submitted = workflow("sweep", 2)
    submitted.functionspecs += [spec(nodename=str(n), conditions=after) for n in range(width)]
    with c.ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter:
        adapter.add_executor(c.Executor("e", "t", "e", "c"))
        adapter.add_workflow("c", submitted)
        slow, fast = (adapter.assign_process("c", "e").processid for _ in range(2))
        pending, has_other_active = [uncommitted_close(adapter, fast)], counters.has_other_active

        def overtaken(step, process):
            if pending:
                pending.pop().commit()
            return has_other_active(step, process)

        monkeypatch.setattr(counters, "has_other_active", overtaken)
        monkeypatch.delattr(counters, "have_others_succeeded")
        monkeypatch.delattr(graph_transitions, "walk_graph")
        adapter.close_successful(slow)
        adapter.resume_operations(0)
        assert not pending and not adapter.db["processes"].count({"waitforparents": True})


def test_a_workflow_heals_after_a_write_that_did_not_mark_it(adapter):
    adapter.add_executor(c.Executor("e", "t", "e", "c"))
    specs = [*workflow("chain", 2).functionspecs, spec(nodename="other")]
    parent, child, other = adapter.add_workflow("c", c.WorkflowSpec("c", specs)).processids
    adapter.db["processes"].update(parent, {"state": c.SUCCESS, "out": f'["{parent}"]'})
    assert [run_task(adapter), run_task(adapter)] == [other, child]
    assert have_succeeded(adapter)


@pytest.mark.parametrize("fields", [{"state": c.CANCELLED}, {"children": []}, None], ids=str)
def test_a_write_that_did_not_mark_the_workflow_releases_no_child_early(adapter, fields):
    one, other = started(adapter, "fan-in", 3)
    processes = adapter.db["processes"]
    processes.update(one, fields) if fields else processes.delete(one)
    adapter.close_successful(other)
    assert adapter.assign_process("c", "e") is None
