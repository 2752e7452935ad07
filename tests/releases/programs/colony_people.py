"""ColonyOS: users, colonies, locations, executors and the functions that they offer."""

from velocity import Config, DuplicateKeyError, NotFoundError
from velocity.py.colonyos import (
    APPROVED,
    GPU,
    PENDING,
    REJECTED,
    UNREGISTERED,
    Allocations,
    Capabilities,
    Colony,
    ColonyOSAdapter,
    Executor,
    Function,
    FunctionArg,
    Hardware,
    Location,
    Project,
    Software,
    User,
    random_id,
)

assert (PENDING, APPROVED, REJECTED, UNREGISTERED) == (0, 1, 2, 3) and len(random_id()) == 64
with ColonyOSAdapter(
    config=Config(storage_mode="memory-only"), consistency={"logs": "quorum"}
) as db:
    assert db.db["logs"].consistency.value == "quorum" and db.is_enabled()
    db.initialize()
    db.add_colony(colony=Colony(colonyid="c1", name="dev"))
    db.add_colony(Colony(name="ops"))
    assert [colony.name for colony in db.get_colonies()] == [
        "dev",
        "ops",
    ] and db.count_colonies() == 2
    db.change_colony_id(colony_name="dev", old_colony_id="c1", new_colony_id="c2")
    assert db.get_colony_by_id(id="c2") == db.get_colony_by_name(name="dev") == Colony("c2", "dev")
    db.rename_colony(colony_name="ops", new_colony_name="old")
    assert db.get_colony_by_name("ops") is None

    db.add_user(user=User(colonyname="dev", userid="u1", name="ann", email="a@x", phone="1"))
    db.add_user(User("dev", "u2", "bob"))
    db.change_user_id(colony_name="dev", old_user_id="u1", new_user_id="u3")
    assert (
        db.get_user_by_id(colony_name="dev", user_id="u3")
        == db.get_user_by_name(colony_name="dev", name="ann")
        == User("dev", "u3", "ann", "a@x", "1")
    )
    assert (
        db.get_users() == db.get_users_by_colony_name(colony_name="dev") and db.count_users() == 2
    )
    db.remove_user_by_id(colony_name="dev", user_id="u3")
    db.remove_user_by_name(colony_name="dev", name="bob")
    db.remove_users_by_colony_name(colony_name="dev")
    assert db.count_users() == 0

    db.add_location(
        location=Location(
            locationid="l1", name="oslo", colonyname="dev", description="d", long=10.75, lat=59.91
        )
    )
    db.add_location(Location("l2", "rome", "dev"))
    assert db.get_location_by_id(location_id="l1") == db.get_location_by_name(
        colony_name="dev", name="oslo"
    )
    db.remove_location_by_id(location_id="l1")
    assert [place.name for place in db.get_locations_by_colony_name(colony_name="dev")] == ["rome"]
    db.remove_location_by_name(colony_name="dev", name="rome")
    db.remove_locations_by_colony_name(colony_name="dev")

    gpu = GPU(name="g", mem="16Gi", count=1, nodecount=1)
    hardware = Hardware(
        model="m",
        nodes=1,
        cpu="4000m",
        cores=4,
        mem="16Gi",
        storage="1Ti",
        gpu=gpu,
        platform="linux",
        architecture="amd64",
        network=["n"],
    )
    able = Capabilities(hardware=[hardware], software=[Software(name="s", type="t", version="1")])
    first = Executor(
        executorid="e1",
        executortype="python",
        executorname="one",
        colonyname="dev",
        locationname="oslo",
        capabilities=able,
        blueprintid="b",
        requirefuncreg=True,
    )
    db.add_executor(executor=first)
    for n in range(3):
        db.add_executor(Executor(executorname=f"more {n}", executortype="python", colonyname="dev"))
    db.approve_executor(executor=first)
    db.reject_executor(executor=db.get_executor_by_name("dev", "more 0"))
    shares = Allocations(
        projects={
            "p": Project(
                allocatedcpu=1,
                usedcpu=2,
                allocatedgpu=3,
                usedgpu=4,
                allocatedstorage=5,
                usedstorage=6,
            )
        }
    )
    db.set_allocations(colony_name="dev", executor_name="one", allocations=shares)
    db.update_executor_capabilities(colony_name="dev", executor_name="one", capabilities=able)
    heard = db.get_executor_by_id(executor_id="e1").lastheardfromtime
    db.mark_alive(executor=first)
    stored = db.get_executor_by_name(colony_name="dev", executor_name="one")
    assert (
        stored.state == APPROVED == first.state
        and stored.lastheardfromtime >= heard
        and stored.allocations == shares
        and stored.capabilities == able
    )
    assert (
        stored.requirefuncreg
        and stored.locationname == "oslo"
        and stored.commissiontime.year > 2000
        and stored.blueprintgen == 0
    )
    assert [each.executorid for each in db.get_executors_by_blueprint_id(blueprint_id="b")] == [
        "e1"
    ]
    assert len(db.get_executors_by_colony_name(colony_name="dev")) == 4
    assert (
        db.count_executors()
        == len(db.get_executors())
        == db.count_executors_by_colony_name(colony_name="dev")
        == 4
    )
    assert db.count_executors_by_colony_name_and_state(colony_name="dev", state=PENDING) == 2
    db.change_executor_id(colony_name="dev", old_executor_id="e1", new_executor_id="e9")

    argument = FunctionArg(name="who", type="str", description="d", required=True, enum=["a"])
    function = Function(
        functionid="f1",
        executorname="one",
        executortype="python",
        colonyname="dev",
        funcname="greet",
        description="d",
        args=[argument],
        locationname="oslo",
    )
    db.add_function(function=function)
    db.add_function(Function("f2", "one", "python", "dev", "leave"))
    db.add_function(Function("f3", "more 1", "python", "dev", "greet"))
    db.update_function_stats(
        colony_name="dev",
        executor_name="one",
        name="greet",
        counter=2,
        min_wait_time=0.1,
        max_wait_time=0.2,
        min_exec_time=0.3,
        max_exec_time=0.4,
        avg_wait_time=0.5,
        avg_exec_time=0.6,
    )
    told = db.get_function_by_id(function_id="f1")
    assert (
        told.counter,
        told.minwaittime,
        told.maxwaittime,
        told.minexectime,
        told.maxexectime,
        told.avgwaittime,
        told.avgexectime,
    ) == (2, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6)
    told.description = "new"
    db.update_function(function=told)
    assert (
        db.get_functions_by_executor_and_name(colony_name="dev", executor_name="one", name="greet")
        == told
    )
    assert (
        len(db.get_functions(colony_name="dev"))
        == len(db.get_functions_by_colony_name(colony_name="dev"))
        == db.count_functions_by_colony_name(colony_name="dev")
        == 3
    )
    assert len(db.get_functions_by_executor_name(colony_name="dev", executor_name="one")) == 2
    assert (
        len(db.get_functions_by_executor_names(colony_name="dev", executor_names=["one", "more 1"]))
        == 3
    )
    db.remove_function_by_id(function_id="f1")
    db.remove_function_by_name(colony_name="dev", executor_name="one", name="leave")
    db.remove_functions_by_executor_name(colony_name="dev", executor_name="more 1")
    db.remove_functions_by_colony_name(colony_name="dev")
    db.remove_functions()
    db.remove_executor_by_name(colony_name="dev", executor_name="one")
    assert db.get_executor_by_name("dev", "one").state == UNREGISTERED and db.count_executors() == 3
    db.remove_executors_by_colony_name(colony_name="dev")
    for wrong, error in (
        (lambda: db.add_colony(Colony(name="dev")), DuplicateKeyError),
        (lambda: db.remove_colony_by_name("none"), NotFoundError),
    ):
        try:
            wrong()
        except error as caught:
            assert error is NotFoundError or "already exists" in str(caught)
        else:
            raise AssertionError(error)
    db.remove_colony_by_name(colony_name="dev")
    assert db.count_colonies() == 1
