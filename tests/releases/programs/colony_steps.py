"""ColonyOS: pauses, children, graph layouts, timeouts, manual cron runs and executor names."""

from datetime import UTC, datetime, timedelta

from velocity import Config
from velocity.py.colonyos import (
    FAILED,
    SUCCESS,
    Colony,
    ColonyOSAdapter,
    Conditions,
    Cron,
    Executor,
    Function,
    FunctionSpec,
    Log,
    Process,
    WorkflowSpec,
    millicores,
    size_bytes,
)


def step(name, *parents, **settings):
    return FunctionSpec(
        nodename=name,
        funcname=name,
        conditions=Conditions(colonyname="dev", executortype="python", dependencies=list(parents)),
        **settings,
    )


db = ColonyOSAdapter(Config())
for colony in "dev", "other":
    db.add_colony(Colony(name=colony))
    db.add_executor(
        executor := Executor(
            executorid="e1", executortype="python", executorname="one", colonyname=colony
        )
    )
    db.approve_executor(executor)
    db.add_log("p", colony, "one", 1, f"in {colony}")
assert (
    db.get_executor_by_id("e1", colony_name="other").colonyname == "other"
    and len(db.get_logs_by_executor("one", 10)) == 2
)
for lines in (
    db.get_logs_by_executor("one", 10, colony_name="dev"),
    db.get_logs_by_executor_since("one", 10, 0, colony_name="dev"),
    db.get_logs_by_executor_latest("one", 10, colony_name="dev"),
):
    assert [line.message for line in lines] == ["in dev"] and isinstance(lines[0], Log)
assert (
    millicores("4000m") == millicores("4000m", where="cpu") == 4000
    and size_bytes("16Gi") == size_bytes("16Gi", where="mem") == 16 << 30
)

workflow = WorkflowSpec(colonyname="dev", functionspecs=[step("a"), step("c", "a")])
graph = db.add_workflow("dev", workflow)
db.pause_assignments(colony_name="dev")
assert (
    db.are_assignments_paused(colony_name="dev")
    and not db.are_assignments_paused("other")
    and db.assign_process("dev", "e1") is None
)
db.resume_assignments(colony_name="dev")
parent = db.assign_process("dev", "e1")
child = db.add_child(
    process_graph_id=graph.processgraphid,
    parent_process_id=parent.processid,
    child_process_id="",
    process=Process.create(step("b")),
    executor_id="e1",
    insert=True,
)
drawn = db.draw_process_graph(process_graph_id=graph.processgraphid)
assert child.parents == [parent.processid] and (
    len(drawn.processids),
    len(drawn.nodes),
    len(drawn.edges),
) == (3, 3, 2)
db.add_function(
    Function(
        functionid="f1", executorname="one", executortype="python", colonyname="dev", funcname="a"
    )
)
db.close_successful(parent.processid, statistics=True)
assert db.get_function_by_id("f1").counter == 1
for name in "b", "c":
    process = db.assign_process("dev", "e1")
    assert process.spec.funcname == name
    db.close_successful(process.processid)
assert db.get_process_graph_by_id(graph.processgraphid).state == SUCCESS

late = Process.create(step("late", maxwaittime=3600))
db.add_process(late)
assert db.time_out_processes() == []
assert [
    (each.processid, each.state)
    for each in db.time_out_processes(now=datetime.now(UTC) + timedelta(hours=2))
] == [(late.processid, FAILED)]

db.add_cron(
    Cron(
        cronid="c1",
        colonyname="dev",
        name="nightly",
        cronexpression="0 0 3 * * *",
        interval=-1,
        workflowspec=workflow.to_json(),
    )
)
started = db.run_cron(cron_id="c1", now=datetime(2030, 1, 1, tzinfo=UTC))
assert len(started.processids) == 2 and db.get_cron_by_id("c1").nextrun == datetime(
    2030, 1, 1, 3, tzinfo=UTC
)
db.close()
