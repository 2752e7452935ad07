"""Registration with unique ids, replacement, and the separation of colonies."""

import pytest

from support.colonyos.one_step import changes_of_one_step
from support.colonyos.processes import COLONY, TYPE, add, stored
from support.threads import run_threads
from velocity import DuplicateKeyError, NotFoundError
from velocity.py.colonyos import (
    APPROVED,
    PENDING,
    REJECTED,
    RUNNING,
    WAITING,
    Blueprint,
    BlueprintDefinition,
    BlueprintHistory,
    Colony,
    Executor,
    Function,
    User,
)


def add_member(adapter, kind, name, id, colony=COLONY, **how):
    if kind == "user":
        adapter.add_user(User(colonyname=colony, userid=id, name=name), unique_id=True)
    else:
        adapter.add_executor(Executor(id, TYPE, name, colony), unique_id=True, **how)


def change_id(adapter, kind, old, new):
    getattr(adapter, f"change_{kind}_id")(COLONY, old, new, unique_id=True)


def ids(adapter, kind):
    members = getattr(adapter, f"get_{kind}s_by_colony_name")(COLONY)
    return [getattr(each, f"{kind}id") for each in members]


@pytest.mark.parametrize("kind", ["user", "executor"])
def test_id_is_unique_in_its_colony(adapter, kind):
    add_member(adapter, kind, "a", "1")
    add_member(adapter, kind, "b", "2")
    add_member(adapter, kind, "c", "1", "other")
    for name, id in (("c", "1"), ("a", "3")):
        with pytest.raises(DuplicateKeyError, match="already exists"):
            add_member(adapter, kind, name, id)
    with pytest.raises(DuplicateKeyError, match="already exists"):
        change_id(adapter, kind, "2", "1")
    with pytest.raises(NotFoundError):
        change_id(adapter, kind, "3", "4")
    change_id(adapter, kind, "1", "1")
    change_id(adapter, kind, "2", "3")
    assert ids(adapter, kind) == ["1", "3"]


@pytest.mark.parametrize("kind", ["user", "executor"])
def test_one_of_concurrent_callers_gets_an_id(adapter, scaled, kind):
    def take(number):
        try:
            if number:
                add_member(adapter, kind, f"{id} {number}", id)
            else:
                change_id(adapter, kind, f"old {id}", id)
        except DuplicateKeyError:
            return False
        return True

    for id in map(str, range(scaled(20))):
        add_member(adapter, kind, id, f"old {id}")
        assert sum(run_threads(take, 3)) == ids(adapter, kind).count(id) == 1


def test_id_of_removed_executor_belongs_to_its_next_owner(adapter):
    add_member(adapter, "executor", "old", "1")
    adapter.remove_executor_by_name(COLONY, "old")
    add_member(adapter, "executor", "new", "1")
    process = add(adapter)
    adapter.assign_process(COLONY, "1")
    adapter.remove_executor_by_name(COLONY, "old")
    assert stored(adapter, process).state == RUNNING
    assert adapter.get_executor_by_id("1", colony_name=COLONY).executorname == "new"
    with pytest.raises(NotFoundError):
        adapter.approve_executor_by_name(COLONY, "old")


@pytest.mark.parametrize("id", ["1", "2"])
def test_replacing_an_executor_is_one_transaction(adapter, id):
    add_member(adapter, "executor", "e", "1", replace=True)
    adapter.approve_executor_by_name(COLONY, "e")
    adapter.add_function(Function(executorname="e", colonyname=COLONY, funcname="f"))
    process = add(adapter)
    adapter.assign_process(COLONY, "1")
    changed = changes_of_one_step(
        adapter, lambda: add_member(adapter, "executor", "e", id, replace=True)
    )
    assert all(changed[name] for name in ("executors", "functions", "processes"))
    assert stored(adapter, process).state == WAITING
    (executor,) = adapter.get_executors()
    assert (executor.executorid, executor.state) == (id, PENDING)


def test_executor_with_the_same_id_in_another_colony_is_not_affected(adapter):
    for colony in (COLONY, "other"):
        add_member(adapter, "executor", "e", "1", colony)
    process = add(adapter)
    adapter.assign_process(COLONY, "1")
    adapter.approve_executor_by_name("other", "e")
    assert [each.state for each in adapter.get_executors()] == [PENDING, APPROVED]
    adapter.reject_executor_by_name("other", "e")
    assert [each.state for each in adapter.get_executors()] == [PENDING, REJECTED]
    add_member(adapter, "executor", "e", "1", "other", replace=True)
    adapter.remove_executor_by_name("other", "e")
    assert stored(adapter, process).state == RUNNING


def test_colony_is_removed_with_its_blueprints_on_request(adapter):
    for name in ("a", "b"):
        adapter.add_colony(Colony(name=name))
        definition = BlueprintDefinition.create("d", "g", "v1", "K", "ks", "Namespaced", "t", "f")
        definition.metadata.colonyname = name
        adapter.add_blueprint_definition(definition)
        blueprint = Blueprint.create("K", "n", name)
        adapter.add_blueprint(blueprint)
        adapter.add_blueprint_history(BlueprintHistory.create(blueprint, "me", "create"))
    adapter.remove_colony_by_name("a", blueprints=True)
    for name in ("blueprints", "blueprintdefinitions"):
        assert [each["namespace"] for each in adapter.db[name].scan()] == ["b"]
    assert (
        len(adapter.db["blueprinthistory"])
        == len(adapter.get_blueprint_history(blueprint.blueprintid, 9))
        == 1
    )
