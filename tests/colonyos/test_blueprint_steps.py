"""The server's operations on blueprints: validation, history, locations, crons and processes."""

from contextlib import suppress

import pytest

from support.colonyos.blueprints import blueprint, definition
from support.threads import run_threads
from velocity import DuplicateKeyError, NotFoundError, SchemaError
from velocity.colonyos import Cron, Location, WorkflowSpec
from velocity.py.colonyos.blueprints import steps

SCHEMA = {
    "required": ["image"],
    "properties": {
        "image": {"type": "string"},
        "replicas": {"type": "number"},
        "public": {"type": "boolean"},
        "port": {"type": "integer"},
        "size": {"enum": ["small", 1, [2], {"a": None}]},
        "limits": {"type": "object", "properties": {"cpu": {"type": "number"}}},
        "tags": {"type": "array", "items": {"type": "array", "items": {"enum": ["x"]}}},
    },
}


@pytest.fixture
def defined(adapter):
    adapter.add_blueprint_definition(definition())
    return adapter


def calls(adapter, colony="dev"):
    """Return the function and keyword arguments of each waiting process, oldest first."""
    found = adapter.find_waiting_processes(colony, "", "", "", 100)
    return [(each.spec.funcname, each.spec.kwargs) for each in found]


def crons(adapter):
    return sorted(each.name for each in adapter.get_crons("dev"))


def history(adapter, stored):
    entries = adapter.get_blueprint_history(stored.blueprintid, 0)
    return sorted((each.generation, each.changetype) for each in entries)


def contents(adapter):
    names = ["blueprints", "blueprinthistory", "crons", "locations", "processes"]
    return [[each.to_dict() for each in adapter.db.collection(name).values()] for name in names]


@pytest.mark.parametrize(
    "spec",
    [
        {"replicas": 2, "public": False, "limits": {"cpu": 0.5, "other": None}, "unknown": 1},
        {"port": "not checked", "tags": [[], ["x", "x"]]},
        *[{"size": each} for each in ("small", 1.0, [2], {"a": None})],
    ],
)
def test_valid_spec_is_accepted(adapter, spec):
    adapter.add_blueprint_definition(definition(schema=SCHEMA))
    adapter.validate_blueprint(blueprint(image="i", **spec))
    assert adapter.submit_blueprint(blueprint(image="i", **spec)).spec == {"image": "i", **spec}


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({}, "required field 'image' is missing"),
        ({"image": None}, "'image' must be a string, got None"),
        ({"image": "i", "replicas": True}, "'replicas' must be a number, got True"),
        ({"image": "i", "public": 1}, "'public' must be a boolean"),
        ({"image": "i", "size": True}, "'size' must be one of"),
        ({"image": "i", "size": {"a": 1}}, "'size' must be one of"),
        ({"image": "i", "limits": []}, "'limits' must be an object"),
        ({"image": "i", "limits": {"cpu": "1"}}, "'limits.cpu' must be a number"),
        ({"image": "i", "tags": "x"}, "'tags' must be an array"),
        ({"image": "i", "tags": [["x"], ["x", "y"]]}, r"'tags\[1\]\[1\]' must be one of"),
    ],
)
def test_invalid_spec_is_rejected_and_changes_nothing(adapter, spec, message):
    adapter.add_blueprint_definition(definition(schema=SCHEMA))
    adapter.submit_blueprint(blueprint(image="i"))
    before = contents(adapter)
    for method, name in [("validate", "web"), ("submit", "new"), ("revise", "web")]:
        with pytest.raises(SchemaError, match=message):
            getattr(adapter, f"{method}_blueprint")(blueprint(name, location="north", **spec))
    assert contents(adapter) == before


def test_definitions_of_other_colonies_never_apply(adapter):
    adapter.add_blueprint_definition(definition(colony="other", executortype="foreign"))
    with pytest.raises(SchemaError, match="kind 'App' not found"):
        adapter.submit_blueprint(blueprint())
    adapter.add_blueprint_definition(definition())
    adapter.submit_blueprint(blueprint())
    adapter.reconcile_blueprint("dev", "web")
    assert adapter.retire_blueprint_definition("other", "app")
    adapter.retire_blueprint("dev", "web")
    assert [each.spec.conditions.executortype for each in adapter.get_processes()] == [
        "deployer"
    ] * 3


def test_submit_adds_history_location_cron_and_process(defined):
    sent = blueprint(location="North", replicas=1)
    sent.blueprintid = ""
    stored = defined.submit_blueprint(sent, "id", "ada")
    assert (sent.blueprintid, len(stored.blueprintid)) == ("", 64)
    assert defined.get_blueprint_by_name("dev", "web") == stored
    [entry] = defined.get_blueprint_history(stored.blueprintid, 0)
    assert (entry.changetype, entry.changedby, entry.spec) == ("create", "id", {"replicas": 1})
    assert defined.get_location_by_name("dev", "North").description.endswith("blueprint web")
    [process] = defined.get_processes()
    assert (process.initiatorid, process.initiatorname) == ("id", "ada")
    assert process.spec.kwargs == {"kind": "App", "blueprintName": "web"}
    cron = defined.get_cron_by_name("dev", "reconcile-App-North")
    assert (cron.interval, cron.waitforprevprocessgraph, cron.initiatorname) == (60, True, "ada")
    [periodic] = WorkflowSpec.from_json(cron.workflowspec).functionspecs
    assert periodic.kwargs == {"kind": "App"}
    for spec in (process.spec, periodic):
        assert (spec.nodename, spec.conditions.locationname) == ("deployer-deploy", "North")
    assert defined.run_cron(cron.cronid) is not None


@pytest.mark.parametrize("taken", ["name", "id"])
def test_duplicate_changes_nothing(defined, taken):
    defined.add_blueprint_definition(definition(colony="other"))
    first = defined.submit_blueprint(blueprint())
    second = blueprint(location="north", colony="dev" if taken == "name" else "other")
    second.blueprintid = first.blueprintid if taken == "id" else ""
    before = contents(defined)
    with pytest.raises(DuplicateKeyError, match="already exists"):
        defined.submit_blueprint(second)
    assert contents(defined) == before


def test_kind_without_handler_is_only_stored(adapter):
    adapter.add_blueprint_definition(definition(executortype=""))
    adapter.submit_blueprint(blueprint())
    stored = adapter.revise_blueprint(blueprint(replicas=2))
    with pytest.raises(SchemaError, match="no handler"):
        adapter.reconcile_blueprint("dev", "web", force=True)
    assert adapter.get_blueprint_by_name("dev", "web") == stored
    assert crons(adapter) == []
    adapter.retire_blueprint("dev", "web")
    assert (calls(adapter), history(adapter, stored)) == ([], [(1, "create"), (2, "update")])


@pytest.mark.parametrize(
    ("spec", "force", "has_changed"),
    [
        ({"b": [1.0], "a": 1}, False, False),
        ({"a": 1, "b": [1]}, True, True),
        ({"a": True, "b": [1]}, False, True),
        ({"a": 1}, False, True),
    ],
)
def test_generation_counts_changes_of_spec(defined, spec, force, has_changed):
    first = defined.submit_blueprint(blueprint(a=1, b=[1]))
    sent = blueprint(**spec)
    sent.metadata.generation, sent.metadata.labels = 70, {"new": "label"}
    stored = defined.revise_blueprint(sent, force=force)
    assert stored == defined.get_blueprint_by_id(first.blueprintid)
    assert (stored.metadata.generation, stored.metadata.labels) == (
        1 + has_changed,
        {"new": "label"},
    )
    assert len(history(defined, stored)) == len(calls(defined)) == 1 + has_changed


def test_forced_reconciliation_increments_generation_and_keeps_status(defined):
    id = defined.submit_blueprint(blueprint()).blueprintid
    defined.update_blueprint_status(id, {"ready": True})
    assert "force" not in defined.reconcile_blueprint("dev", "web").spec.kwargs
    process = defined.reconcile_blueprint("dev", "web", force=True)
    assert process == defined.get_process_by_id(process.processid)
    assert process.spec.kwargs == {"kind": "App", "blueprintName": "web", "force": True}
    stored = defined.get_blueprint_by_id(id)
    assert (stored.metadata.generation, stored.status) == (2, {"ready": True})


def test_cron_exists_while_its_kind_and_location_have_blueprints(defined):
    for name, location in [("a", ""), ("b", "north"), ("c", "north"), ("d", "NORTH")]:
        defined.submit_blueprint(blueprint(name, location=location))
    defined.retire_blueprint("dev", "b")
    assert calls(defined)[-1] == ("cleanup", {"kind": "App", "blueprintName": "b"})
    assert crons(defined) == ["reconcile-App", "reconcile-App-NORTH", "reconcile-App-north"]
    defined.revise_blueprint(blueprint("c", location="south"))
    defined.retire_blueprint("dev", "a")
    assert crons(defined) == ["reconcile-App-NORTH", "reconcile-App-south"]
    assert defined.get_location_by_name("dev", "south") is not None


def test_definition_is_removed_only_when_unused(defined):
    defined.submit_blueprint(blueprint())
    assert not defined.retire_blueprint_definition("dev", "app")
    defined.retire_blueprint("dev", "web")
    assert defined.retire_blueprint_definition("dev", "app")
    assert defined.count_blueprint_definitions() == 0


def test_missing_objects_raise(defined):
    for method in ("reconcile_blueprint", "retire_blueprint", "retire_blueprint_definition"):
        with pytest.raises(NotFoundError, match="'web' in namespace 'dev' does not exist"):
            getattr(defined, method)("dev", "web")
    with pytest.raises(NotFoundError):
        defined.revise_blueprint(blueprint())


def before_commit(monkeypatch, helper, action):
    """Run an action once, after a step has called this helper and before it commits."""
    original, pending = getattr(steps, helper), [action]

    def interrupted(*arguments):
        original(*arguments)
        while pending:
            pending.pop()()

    monkeypatch.setattr(steps, helper, interrupted)


def test_cron_survives_removal_that_overlaps_an_addition(defined, monkeypatch):
    defined.submit_blueprint(blueprint("old"))
    before_commit(monkeypatch, "_detach", lambda: defined.submit_blueprint(blueprint("new")))
    defined.retire_blueprint("dev", "old")
    assert crons(defined) == ["reconcile-App"]


def test_addition_fails_if_definition_is_removed_before_its_commit(defined, monkeypatch):
    before_commit(
        monkeypatch, "_announce", lambda: defined.retire_blueprint_definition("dev", "app")
    )
    with pytest.raises(SchemaError, match="not found"):
        defined.submit_blueprint(blueprint())
    assert not any(contents(defined))


def test_addition_uses_location_and_cron_that_appear_before_its_commit(defined, monkeypatch):
    def add_both():
        defined.add_location(Location(name="north", colonyname="dev", description="own"))
        defined.add_cron(Cron(colonyname="dev", name="reconcile-App-north", interval=5))

    before_commit(monkeypatch, "_announce", add_both)
    defined.submit_blueprint(blueprint(location="north"))
    assert [each.description for each in defined.get_locations_by_colony_name("dev")] == ["own"]
    assert [each.interval for each in defined.get_crons("dev")] == [5]
    assert len(calls(defined)) == 1


def test_concurrent_steps_lose_no_generation_and_add_one_cron(defined, scaled):
    threads, rounds = 4, scaled(10)

    def work(thread):
        with suppress(DuplicateKeyError):
            defined.submit_blueprint(blueprint(location="north"))
        for round in range(rounds):
            defined.revise_blueprint(blueprint(location="north", value=[thread, round]))

    run_threads(work, threads)
    stored, last = defined.get_blueprint_by_name("dev", "web"), threads * rounds + 1
    assert stored.metadata.generation == len(calls(defined)) == last
    assert [generation for generation, _ in history(defined, stored)] == [*range(1, last + 1)]
    assert crons(defined) == ["reconcile-App-north"]
