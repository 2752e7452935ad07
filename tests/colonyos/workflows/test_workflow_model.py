"""Model-based test of workflows: random operations on one graph, including adding children."""

from dataclasses import dataclass, field

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from support.colonyos.processes import spec
from velocity import Config
from velocity.py.colonyos import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ColonyOSAdapter,
    Executor,
    Process,
    ProcessStateError,
    WorkflowSpec,
)

pytestmark = pytest.mark.slow


@dataclass
class Node:
    """The expected state of a process. parents and children are ordered lists of names."""

    id: str
    parents: list[str]
    children: list[str] = field(default_factory=list)
    state: int = WAITING
    waits: bool = False


class Workflow(RuleBasedStateMachine):
    """Applies each operation to both the adapter and the model."""

    @initialize(dependencies=st.lists(st.sets(st.integers(0, 4)), min_size=1, max_size=5))
    def submit(self, dependencies):
        self.adapter = ColonyOSAdapter(Config(storage_mode="memory-only"))
        self.adapter.add_executor(Executor("e", "t", "e", "c"))
        parents = [
            sorted(f"n{at}" for at in wanted if at < number)
            for number, wanted in enumerate(dependencies)
        ]
        graph = self.adapter.add_workflow(
            "c",
            WorkflowSpec(
                "c",
                [
                    spec(nodename=f"n{number}", conditions={"dependencies": its})
                    for number, its in enumerate(parents)
                ],
            ),
        )
        self.graph, self.state = graph.processgraphid, WAITING
        self.nodes = {
            f"n{n}": Node(id, its, waits=bool(its))
            for n, (id, its) in enumerate(zip(graph.processids, parents))
        }
        for name, node in self.nodes.items():
            for parent in node.parents:
                self.nodes[parent].children.append(name)

    def teardown(self):
        if hasattr(self, "adapter"):
            self.adapter.close()

    def in_states(self, *states):
        return [name for name, node in self.nodes.items() if node.state in states]

    def resolve(self):
        parents = {
            name: {self.nodes[each].state for each in node.parents}
            for name, node in self.nodes.items()
        }
        for name, node in self.nodes.items():
            node.waits = node.waits and not parents[name] <= {SUCCESS}
        if any(FAILED in states for states in parents.values()):
            for node in self.nodes.values():
                node.state = FAILED
        states = {node.state for node in self.nodes.values()}
        self.state = (
            FAILED
            if FAILED in states
            else CANCELLED
            if CANCELLED in states
            else SUCCESS
            if states == {SUCCESS}
            else RUNNING
            if states & {SUCCESS, RUNNING}
            else WAITING
        )

    @rule()
    def assign(self):
        process = self.adapter.assign_process("c", "e")
        free = [name for name in self.in_states(WAITING) if not self.nodes[name].waits]
        assert (process and process.spec.nodename) == (free[0] if free else None)
        if free:
            assert process.input == self.nodes[free[0]].parents  # each process outputs its name
            self.nodes[free[0]].state = RUNNING
            self.resolve()

    @precondition(lambda self: self.in_states(RUNNING))
    @rule(which=st.integers(0, 99), succeeds=st.sampled_from([True, True, True, False]))
    def close(self, which, succeeds):
        running = self.in_states(RUNNING)
        name = running[which % len(running)]
        node = self.nodes[name]
        if succeeds:
            self.adapter.close_successful(node.id, [name])
        else:
            self.adapter.close_failed(node.id, ["why"])
        node.state = SUCCESS if succeeds else FAILED
        self.resolve()

    @precondition(lambda self: self.in_states(RUNNING) and len(self.nodes) < 12)
    @rule(which=st.integers(0, 99), child=st.integers(-2, 99), insert=st.booleans())
    def add_child(self, which, child, insert):
        running, waiting = self.in_states(RUNNING), self.in_states(WAITING)
        parent, name = running[which % len(running)], f"n{len(self.nodes)}"
        follows = waiting[child % len(waiting)] if waiting and child >= 0 else ""
        made = self.adapter.add_child(
            self.graph,
            self.nodes[parent].id,
            self.nodes[follows].id if follows else "",
            Process.create(spec(nodename=name)),
            "e",
            insert,
        )
        new = self.nodes[name] = Node(made.processid, [parent], waits=True)
        if insert:
            new.children, self.nodes[parent].children = self.nodes[parent].children, [name]
            for each in new.children:
                its = self.nodes[each]
                its.parents = [other for other in its.parents if other != parent] + [name]
            return
        self.nodes[parent].children.append(name)
        if follows:
            new.children.append(follows)
            self.nodes[follows].parents.append(name)
            self.nodes[follows].waits = True

    @rule(sure=st.sampled_from([False, False, False, True]))
    def cancel(self, sure):
        unfinished = self.in_states(WAITING, RUNNING)
        if unfinished and not sure:
            return
        try:
            self.adapter.cancel_process_graph(self.graph)
        except ProcessStateError:
            assert not unfinished
            return
        assert unfinished
        for name in unfinished:
            self.nodes[name].state = CANCELLED
        self.state = CANCELLED

    @invariant()
    def graph_matches_model(self):
        if not hasattr(self, "adapter"):
            return
        graph = self.adapter.draw_process_graph(self.graph)
        assert graph.state == self.state and len(graph.nodes) == len(self.nodes)
        names = {node.id: name for name, node in self.nodes.items()}
        rows = {names[each.id]: each.position.y for each in graph.nodes}
        for name, node in self.nodes.items():
            found = self.adapter.get_process_by_id(node.id)
            assert (found.state, found.waitforparents) == (node.state, node.waits)
            assert [names[id] for id in found.parents] == node.parents
            assert [names[id] for id in found.children] == node.children
            assert all(rows[parent] < rows[name] for parent in node.parents)


TestWorkflow = Workflow.TestCase
TestWorkflow.settings = settings(max_examples=60, stateful_step_count=25, deadline=None)
