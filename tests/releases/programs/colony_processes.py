"""ColonyOS: the process lifecycle, the queue, lists, counts, attributes and removal."""

from datetime import UTC, datetime, timedelta

from velocity import Config
from velocity.py.colonyos import (
    CANCELLED,
    ENV,
    ERR,
    FAILED,
    IN,
    OUT,
    RUNNING,
    SUCCESS,
    WAITING,
    Attribute,
    Colony,
    ColonyOSAdapter,
    Conditions,
    Executor,
    FunctionSpec,
    Process,
    ProcessStateError,
)

assert (WAITING, RUNNING, SUCCESS, FAILED, CANCELLED) == (0, 1, 2, 3, 4) and (
    IN,
    OUT,
    ERR,
    ENV,
) == (0, 1, 2, 3)
db = ColonyOSAdapter(Config(storage_mode="memory-only"))
db.add_colony(Colony(name="dev"))
executor = Executor(executorid="e1", executortype="python", executorname="one", colonyname="dev")
db.add_executor(executor)
db.approve_executor(executor)


def new(name, state=None, **settings):
    """Return a new process in the given state."""
    conditions = Conditions(
        colonyname="dev",
        executortype="python",
        **{key: settings.pop(key) for key in ("executornames", "cpu") if key in settings},
    )
    process = Process.create(spec=FunctionSpec(funcname=name, conditions=conditions, **settings))
    db.add_process(process=process)
    if state is not None:
        db.assign(executor_id="e1", process=process)
    if state == SUCCESS:
        assert len(db.mark_successful(process_id=process.processid)) == 2
    if state == FAILED:
        db.mark_failed(process_id=process.processid, errs=["why"])
    if state == CANCELLED:
        db.mark_cancelled(process_id=process.processid)
    return process.processid


low, high, named, large = (
    new("low"),
    new("high", priority=5, label="l", env={"A": "1"}),
    new("named", executornames=["one"]),
    new("large", cpu="64000m", priority=9),
)
limits = {
    "cpu": 1000,
    "memory": 1 << 30,
    "storage": 1 << 30,
    "nodes": 1,
    "processes": 1,
    "processes_per_node": 1,
}
found = db.find_candidates(
    colony_name="dev", executor_type="python", executor_location_name="", count=10, **limits
)
assert [each.processid for each in found] == [high, low]
found = db.find_candidates_by_name(
    colony_name="dev",
    executor_name="one",
    executor_type="python",
    executor_location_name="",
    count=10,
    **limits,
)
assert [each.processid for each in found] == [named]
taken = db.select_and_assign(
    colony_name="dev",
    executor_id="e1",
    executor_name="one",
    executor_type="python",
    executor_location="",
    count=1,
    **limits,
)
assert (
    taken.processid == high
    and taken.state == RUNNING
    and taken.isassigned
    and taken.assignedexecutorid == "e1"
    and taken.attributes[0].key == "A"
)
try:
    db.assign("e1", taken)
except ProcessStateError as error:
    assert "already assigned" in str(error)
else:
    raise AssertionError
again = db.assign_process(
    colony_name="dev", executor_id="e1", cpu=1000, memory=1 << 30, storage=1 << 30
)
assert again.processid == low
db.close_successful(process_id=low, output=[1, "two"])
assert db.get_process_by_id(process_id=low).output == [1, "two"]
db.close_failed(process_id=high, errs=["bad"])
assert db.get_process_by_id(high).errors == ["bad"] and db.get_process_by_id("none") is None

process = db.get_process_by_id(named)
soon = datetime.now(UTC) + timedelta(hours=1)
db.set_input(process_id=named, input=[2**70])
db.set_output(process_id=named, output=[{"a": None}])
db.set_errors(process_id=named, errs=["e"])
db.set_parents(process_id=named, parents=["p"])
db.set_children(process_id=named, children=["c"])
db.set_wait_for_parents(process_id=named, waiting_for_parent=True)
db.set_exec_deadline(process=process, exec_deadline=soon)
db.set_wait_deadline(process=process, wait_deadline=soon)
now = db.get_process_by_id(named)
assert (now.input, now.output, now.errors, now.parents, now.children, now.waitforparents) == (
    [2**70],
    [{"a": None}],
    ["e"],
    ["p"],
    ["c"],
    True,
)
assert (
    now.waitdeadline == now.execdeadline == soon
    and now.submissiontime.year > 2000
    and now.retries == 0
)
db.set_process_state(process_id=named, state=RUNNING)
db.unassign(process=process)
assert db.get_process_by_id(named).retries == process.retries == 1
db.reset_process(process=process)

for state in RUNNING, SUCCESS, FAILED, CANCELLED:
    for n in range(3):
        new(f"{state} {n}", state)
find = {"executor_type": "python", "label": "", "initiator": "", "count": 100}
assert (
    len(db.find_waiting_processes(colony_name="dev", **find))
    == 2
    == db.count_waiting_processes()
    == db.count_waiting_processes_by_colony_name(colony_name="dev")
)
assert (
    len(db.find_running_processes(colony_name="dev", **find))
    == 3
    == db.count_running_processes()
    == db.count_running_processes_by_colony_name(colony_name="dev")
)
assert (
    len(db.find_successful_processes(colony_name="dev", **find))
    == 4
    == db.count_successful_processes()
    == db.count_successful_processes_by_colony_name(colony_name="dev")
)
assert (
    len(db.find_failed_processes(colony_name="dev", **find))
    == 4
    == db.count_failed_processes()
    == db.count_failed_processes_by_colony_name(colony_name="dev")
)
assert (
    len(db.find_cancelled_processes(colony_name="dev", **find))
    == 3
    == db.count_cancelled_processes()
    == db.count_cancelled_processes_by_colony_name(colony_name="dev")
)
assert (
    db.count_processes() == len(db.get_processes()) == 16
    and len(db.find_all_running_processes()) == 3
    and len(db.find_all_waiting_processes()) == 2
)
assert len(db.find_processes_by_colony_name(colony_name="dev", seconds=60, state=SUCCESS)) == 4
assert (
    len(
        db.find_processes_by_executor_id(
            colony_name="dev", executor_id="e1", seconds=60, state=FAILED
        )
    )
    == 4
)

late = Process.create(
    FunctionSpec(
        funcname="late",
        maxexectime=1,
        maxretries=0,
        conditions=Conditions(colonyname="dev", executortype="other"),
    )
)
db.add_process(late)
db.assign("e1", late)
assert (
    db.handle_timeouts(now=datetime.now(UTC) + timedelta(hours=1)) == 1
    and db.get_process_by_id(late.processid).state == FAILED
)
assert late.waiting_time() >= 0 and late.processing_time() >= 0
late.set_submission_time(t=soon)
assert late.submissiontime == soon and late.prioritytime > 0
text = now.to_json()
assert Process.from_json(s=text) == now and Process.from_dict(d=now.to_dict()) == now

attribute = Attribute.create(
    targetid=low,
    targetcolonyname="dev",
    targetprocessgraphid="",
    attributetype=OUT,
    key="k",
    value="v",
)
db.add_attribute(attribute=attribute)
db.add_attributes(
    attributes=[
        Attribute.create(low, "dev", "g", IN, "k", "in"),
        Attribute.create(low, "dev", "g", ERR, "k", "err"),
    ]
)
attribute.value = "new"
db.update_attribute(attribute=attribute)
assert (
    db.get_attribute_by_id(attribute_id=attribute.attributeid).value
    == db.get_attribute(target_id=low, key="k", attribute_type=OUT).value
    == "new"
)
assert (
    len(db.get_attributes(target_id=low)) == 3
    and len(db.get_attributes_by_type(target_id=low, attribute_type=IN)) == 1
)
db.set_attribute_state(process_id=low, state=SUCCESS)
assert len(db.get_attributes_by_colony_name(colony_name="dev")) == 4
db.remove_attribute_by_id(attribute_id=attribute.attributeid)
db.remove_attributes_by_target_id(target_id=low, attribute_type=IN)
db.remove_all_attributes_in_process_graphs_by_colony_name_with_state(
    colony_name="dev", state=SUCCESS
)
db.remove_all_attributes_by_target_id(target_id=low)
db.remove_all_attributes_by_process_graph_id(process_graph_id="g")
db.remove_all_attributes_in_process_graphs_by_colony_name(colony_name="dev")
db.remove_all_attributes_by_colony_name_with_state(colony_name="dev", state=WAITING)
db.remove_all_attributes_by_colony_name(colony_name="dev")
db.remove_all_attributes()
assert db.get_attributes_by_colony_name("dev") == []

db.remove_process_by_id(process_id=low)
for remove, left in (
    (db.remove_all_waiting_processes_by_colony_name, 14),
    (db.remove_all_running_processes_by_colony_name, 11),
    (db.remove_all_successful_processes_by_colony_name, 8),
    (db.remove_all_failed_processes_by_colony_name, 3),
    (db.remove_all_cancelled_processes_by_colony_name, 0),
    (db.remove_all_processes_by_colony_name, 0),
):
    remove(colony_name="dev")
    assert db.count_processes() == left, (remove, db.count_processes())
db.remove_all_processes()
db.close()
db.close()
