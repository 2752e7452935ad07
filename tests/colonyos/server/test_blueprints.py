"""The messages about blueprints and their definitions."""

from support.colonyos.blueprints import blueprint, definition
from support.colonyos.sites import status_of

WEB = {"namespace": "dev", "name": "web"}


def define(site, owner=None, **arguments):
    sent = definition(**arguments).to_dict()
    return site.call(owner or site.owner, "addblueprintdefinition", blueprintdefinition=sent)


def add(site, *arguments, **keywords):
    sent = blueprint(*arguments, **keywords).to_dict()
    return site.call(site.user, "addblueprint", blueprint=sent)


def test_definition_life_cycle(site):
    added = define(site, schema={"required": ["image"]})
    assert site.call(site.user, "getblueprintdefinition", colonyname="dev", name="app") == added
    assert site.call(site.owner, "getblueprintdefinitions", colonyname="dev") == [added]
    assert status_of(site, site.owner, "addblueprintdefinition", blueprintdefinition=added) == 400
    add(site, image="i")
    app = {"namespace": "dev", "name": "app"}
    assert status_of(site, site.owner, "removeblueprintdefinition", **app) == 409
    site.call(site.owner, "removeblueprint", **WEB)
    assert site.call(site.owner, "removeblueprintdefinition", **app) == {}
    assert status_of(site, site.owner, "removeblueprintdefinition", **app) == 404
    assert status_of(site, site.user, "getblueprintdefinition", colonyname="dev", name="app") == 404


def test_blueprint_life_cycle(site):
    define(site)
    deployer = site.add_executor("deployer", executortype="deployer")
    added = add(site, replicas=1)
    assert site.call(deployer, "getblueprint", **WEB) == added
    changed = {**added, "spec": {"replicas": 2}}
    assert site.call(site.user, "updateblueprint", blueprint=changed)["metadata"]["generation"] == 2
    site.call(site.owner, "updateblueprint", blueprint=changed, forcegeneration=True)
    status = {"colonyname": "dev", "blueprintname": "web", "status": {"ready": 2}}
    assert site.call(deployer, "updateblueprintstatus", **status) == {}
    process = site.call(deployer, "reconcileblueprint", force=True, **WEB)
    assert site.call(site.user, "getprocess", processid=process["processid"]) == process
    stored = site.call(site.user, "getblueprint", **WEB)
    assert (stored["metadata"]["generation"], stored["status"]) == (4, {"ready": 2})
    history = site.call(site.user, "getblueprinthistory", blueprintid=added["blueprintid"], limit=2)
    assert [(each["generation"], each["changedby"]) for each in history] == [
        (3, site.owner.id),
        (2, site.user.id),
    ]
    assert site.call(site.user, "removeblueprint", **WEB) == {}
    waiting = site.call(site.user, "getprocesses", colonyname="dev", state=0, count=100)
    assert [(each["spec"]["funcname"], each["initiatorname"]) for each in waiting] == [
        *[("deploy", name) for name in ("user", "user", "", "deployer")],
        ("cleanup", "user"),
    ]


def test_lists_filter_by_kind_and_location(site):
    define(site)
    define(site, kind="Disk")
    for name, kind, location in [("c", "App", "North"), ("b", "App", ""), ("a", "Disk", "North")]:
        add(site, name, kind, location=location)

    def names(**fields):
        found = site.call(site.user, "getblueprints", namespace="dev", **fields)
        return "".join(each["metadata"]["name"] for each in found)

    assert names() == "abc"
    assert names(kind="App") == "bc"
    assert names(kind="App", locationname="north") == "c"
    assert names(kind="Other") == ""


def test_error_statuses(site):
    define(site, schema={"required": ["image"]})
    added = add(site, image="i")
    assert status_of(site, site.user, "addblueprint", blueprint={**added, "blueprintid": ""}) == 409
    for type in ("addblueprint", "updateblueprint"):
        for wrong in ({"spec": {}}, {"kind": ""}, {"kind": "Other"}, {"spec": []}):
            assert status_of(site, site.user, type, blueprint={**added, **wrong}) == 400
        assert status_of(site, site.user, type) == 400
    site.call(site.user, "removeblueprint", **WEB)
    every = {**WEB, "colonyname": "dev", "blueprintname": "web", "blueprint": added}
    for verb in ("get", "update", "remove", "reconcile"):
        assert status_of(site, site.user, f"{verb}blueprint", **every) == 404
    assert status_of(site, site.user, "updateblueprintstatus", **every) == 404
    id = added["blueprintid"]
    assert status_of(site, site.user, "getblueprinthistory", blueprintid=id) == 404


def test_id_of_another_colony_gives_no_access_to_its_blueprint_or_history(site):
    define(site)
    private = add(site, password="secret")
    id, stranger = private["blueprintid"], site.add_colony("other")
    define(site, stranger, colony="other")
    own = blueprint(colony="other").to_dict()
    same_id = {**own, "blueprintid": id}
    assert status_of(site, stranger, "getblueprinthistory", blueprintid=id) == 403
    assert status_of(site, stranger, "addblueprint", blueprint=same_id) == 409
    site.call(stranger, "addblueprint", blueprint=own)
    assert site.call(stranger, "updateblueprint", blueprint=same_id) == own
    assert site.call(site.user, "getblueprint", **WEB) == private

    site.call(site.user, "removeblueprint", **WEB)
    site.call(stranger, "removeblueprint", namespace="other", name="web")
    site.call(stranger, "addblueprint", blueprint=same_id)
    history = site.call(stranger, "getblueprinthistory", blueprintid=id)
    assert [(each["namespace"], each["spec"]) for each in history] == [("other", {})]
