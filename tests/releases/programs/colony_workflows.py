"""ColonyOS: workflows, generators and cron schedules."""

from datetime import UTC, datetime, timedelta

from velocity import Config
from velocity.py.colonyos import (
    CANCELLED,
    FAILED,
    RUNNING,
    SUCCESS,
    WAITING,
    ZERO_TIME,
    Colony,
    ColonyOSAdapter,
    Conditions,
    Cron,
    Edge,
    Executor,
    FunctionSpec,
    Generator,
    GeneratorArg,
    GraphData,
    GraphNode,
    GraphPosition,
    GraphStyle,
    ProcessGraph,
    WorkflowSpec,
)


def step(name, *parents):
    return FunctionSpec(
        nodename=name,
        funcname=name,
        conditions=Conditions(colonyname="dev", executortype="python", dependencies=list(parents)),
    )


db = ColonyOSAdapter(Config("colony", storage_mode="hybrid"))
db.add_colony(Colony(name="dev"))
db.add_executor(
    executor := Executor(
        executorid="e1", executortype="python", executorname="one", colonyname="dev"
    )
)
db.approve_executor(executor)
diamond = WorkflowSpec(
    colonyname="dev", functionspecs=[step("a"), step("b", "a"), step("c", "a"), step("d", "b", "c")]
)
graph = db.add_workflow(
    colony_name="dev", workflowspec=diamond, initiatorid="u1", initiatorname="ann", input=[1]
)
assert graph.initiatorid == "u1" and graph.state == WAITING and len(graph.processids) == 4
seen = {}
while process := db.assign_process("dev", "e1"):
    seen[process.spec.nodename] = process.input
    db.close_successful(process.processid, [process.spec.nodename])
assert (
    list(seen) in (["a", "b", "c", "d"], ["a", "c", "b", "d"])
    and seen["a"] == [1]
    and seen["b"] == ["a"]
    and sorted(seen["d"]) == ["b", "c"]
)
stored = db.get_process_graph_by_id(process_graph_id=graph.processgraphid)
assert stored.state == SUCCESS and stored.starttime <= stored.endtime
stored.set_storage(storage=db)
assert (
    stored.processes() == stored.successful_processes() == 4
    and stored.wait_processes() == stored.running_processes() == stored.failed_processes() == 0
)
assert stored.cancelled_processes() == stored.wait_for_parents() == 0
last = stored.leaves()[0]
assert (
    stored.depth(process_id=last) == 2
    and stored.get_root(process_id=last).processid == stored.rootprocessids[0]
)
names = []
stored.iterate(visit=lambda process: names.append(process.spec.nodename))
stored.update_process_ids()
stored.resolve()
assert sorted(names) == list("abcd") and sorted(stored.processids) == sorted(graph.processids)

failing, cancelled = db.add_workflow("dev", diamond), db.add_workflow("dev", diamond)
db.cancel_process_graph(process_graph_id=cancelled.processgraphid)
db.close_failed(db.assign_process("dev", "e1").processid, ["broke"])
waiting, running = db.add_workflow("dev", diamond), db.add_workflow("dev", diamond)
db.assign_process("dev", "e1")
assert db.count_process_graphs() == 5 == len(db.get_process_graphs(colony_name="dev"))
for state, counts in {
    WAITING: (
        db.count_waiting_process_graphs(),
        db.count_waiting_process_graphs_by_colony_name(colony_name="dev"),
        len(db.find_waiting_process_graphs(colony_name="dev", count=9)),
        len(db.find_all_waiting_process_graphs()),
    ),
    RUNNING: (
        db.count_running_process_graphs(),
        db.count_running_process_graphs_by_colony_name(colony_name="dev"),
        len(db.find_running_process_graphs(colony_name="dev", count=9)),
        len(db.find_all_running_process_graphs()),
    ),
    SUCCESS: (
        db.count_successful_process_graphs(),
        db.count_successful_process_graphs_by_colony_name(colony_name="dev"),
        len(db.find_successful_process_graphs(colony_name="dev", count=9)),
    ),
    FAILED: (
        db.count_failed_process_graphs(),
        db.count_failed_process_graphs_by_colony_name(colony_name="dev"),
        len(db.find_failed_process_graphs(colony_name="dev", count=9)),
    ),
    CANCELLED: (
        db.count_cancelled_process_graphs(),
        db.count_cancelled_process_graphs_by_colony_name(colony_name="dev"),
        len(db.find_cancelled_process_graphs(colony_name="dev", count=9)),
    ),
}.items():
    assert set(counts) == {1}, (state, counts)
    assert (
        len(db.find_process_graphs_by_colony_name(colony_name="dev", seconds=60, state=state)) == 1
    )

own = ProcessGraph.create(colonyname="dev")
own.add_root(processid="p")
db.add_process_graph(process_graph=own)
db.set_process_graph_state(process_graph_id=own.processgraphid, state=RUNNING)
assert db.get_process_graph_by_id(own.processgraphid).rootprocessids == ["p"]
node = GraphNode(
    id="n",
    data=GraphData(label="l"),
    position=GraphPosition(x=1, y=2),
    type="t",
    style=GraphStyle(color="c", background="b"),
)
own.nodes, own.edges = [node], [Edge(id="e", source="a", target="b", animated=True)]
assert ProcessGraph.from_json(own.to_json()) == own

db.remove_process_graph_by_id(process_graph_id=own.processgraphid)
db.remove_all_processes_by_process_graph_id(process_graph_id=waiting.processgraphid)
db.remove_all_processes_in_process_graphs_by_colony_name_with_state(colony_name="dev", state=FAILED)
db.remove_all_processes_in_process_graphs_by_colony_name(colony_name="dev")
assert db.count_processes() == 0
for remove in (
    db.remove_all_waiting_process_graphs_by_colony_name,
    db.remove_all_running_process_graphs_by_colony_name,
    db.remove_all_successful_process_graphs_by_colony_name,
    db.remove_all_failed_process_graphs_by_colony_name,
    db.remove_all_cancelled_process_graphs_by_colony_name,
    db.remove_all_process_graphs_by_colony_name,
):
    remove(colony_name="dev")
assert db.count_process_graphs() == 0

text = WorkflowSpec("dev", [step("only")]).to_json()
generator = Generator(
    generatorid="g1",
    initiatorid="u",
    initiatorname="ann",
    colonyname="dev",
    name="three",
    workflowspec=text,
    trigger=3,
    timeout=60,
)
assert generator.due(count=7, now=None) == 2 and generator.due(1) == 0
db.add_generator(generator=generator)
for n in range(4):
    db.pack_generator(generator_id="g1", arg=str(n))
assert [len(graph.processids) for graph in db.run_generators(now=None)] == [1]
assert [arg.arg for arg in db.get_generator_args(generator_id="g1", count=9)] == [
    "3"
] and db.count_generator_args(generator_id="g1") == 1
db.add_generator_arg(
    generator_arg=GeneratorArg.create(generatorid="g1", colonyname="dev", arg="own")
)
db.remove_generator_arg_by_id(generator_args_id=db.get_generator_args("g1", 1)[0].id)
db.set_generator_last_run(generator_id="g1")
db.set_generator_first_pack(generator_id="g1")
generator.trigger = 5
db.update_generator(generator=generator)
assert (
    db.get_generator_by_id(generator_id="g1").trigger
    == db.get_generator_by_name(colony_name="dev", name="three").trigger
    == 5
)
assert (
    len(db.find_generators_by_colony_name(colony_name="dev", count=5))
    == len(db.get_generators(colony_name="dev"))
    == len(db.find_all_generators())
    == 1
)
assert db.count_generators_by_colony_name(colony_name="dev") == 1
db.remove_all_generator_args_by_generator_id(generator_id="g1")
db.remove_all_generator_args_by_colony_name(colony_name="dev")
db.remove_generator_by_name(colony_name="dev", generator_name="three")
db.remove_generator_by_id(generator_id="g1")
db.remove_all_generators_by_colony_name(colony_name="dev")

noon = datetime(2030, 3, 30, 12, tzinfo=UTC)
cron = Cron(
    cronid="c1",
    initiatorid="u",
    initiatorname="ann",
    colonyname="dev",
    name="nightly",
    cronexpression="TZ=Europe/Oslo 0 30 2 * * *",
    workflowspec=text,
)
assert cron.next_run(now=noon) == datetime(2030, 4, 1, 0, 30, tzinfo=UTC), cron.next_run(
    noon
)  # the clock skips 02:30 on the 31st
assert Cron(interval=10).next_run(noon) == noon + timedelta(seconds=10) and cron.has_expired(
    now=noon
)
db.add_cron(cron=cron)
assert db.run_crons(now=noon) == [] and [
    len(graph.processids) for graph in db.run_crons(noon + timedelta(days=3))
] == [1]
db.update_cron(cron_id="c1", next_run=noon, last_run=ZERO_TIME, last_process_graph_id="g")
stored = db.get_cron_by_id(cron_id="c1")
assert (stored.nextrun, stored.lastrun, stored.prevprocessgraphid) == (
    noon,
    ZERO_TIME,
    "g",
) and stored == db.get_cron_by_name(colony_name="dev", cron_name="nightly")
assert (
    len(db.find_crons_by_colony_name(colony_name="dev", count=5))
    == len(db.get_crons(colony_name="dev"))
    == len(db.find_all_crons())
    == db.count_crons_by_colony_name(colony_name="dev")
    == 1
)
db.remove_cron_by_name(colony_name="dev", cron_name="nightly")
db.remove_cron_by_id(cron_id="c1")
db.remove_all_crons_by_colony_name(colony_name="dev")
db.close()
