"""A colony with one object of every kind and a caller of every role, and a message of every type."""

import json
from contextlib import contextmanager

from bench.colonyos.client import Identity
from support.colonyos.sites import COLONY, TYPE, memory_site, spec
from velocity import colonyos as types
from velocity.py.colonyos.storage.collections import LAYOUTS

FOREIGN, NEW_ID = "foreign", "0123456789abcdef" * 4
USERS = ("user", "initiator")
EXECUTORS = ("holder", "executor", "pending", "rejected", "removed")
OUTSIDERS = ("stranger", "removed user", "foreign owner", "foreign user", "foreign executor")
CALLERS = ("server owner", "owner", *USERS, *EXECUTORS, *OUTSIDERS)
_KEYS = {name: Identity(f"{number:064x}") for number, name in enumerate(CALLERS, 1)}


def complete(kind, /, **fields) -> dict:
    """Return the JSON of an object with all the fields that Go's client sends."""
    return {**fields, **kind.from_dict(fields).to_dict()}


_SPEC = complete(
    types.FunctionSpec,
    **spec(conditions={"executornames": ["holder", "executor"], "cpu": "1000m", "mem": "1Gi"}),
    args=["a", 1],
    kwargs={"k": "v"},
    env={"K": "v"},
    channels=["chat"],
    fs={"snapshots": [{"label": "/data"}], "dirs": [{"label": "/data"}]},
)
_SECOND = spec(nodename="g", conditions={"dependencies": ["f"]})
_WORKFLOW = {"colonyname": COLONY, "functionspecs": [_SPEC, _SECOND]}
_CAPABILITIES = complete(types.Capabilities, hardware=[{"network": ["a"]}], software=[{}])
_ALLOCATIONS = complete(types.Allocations, projects={"project": {"usedcpu": 1}})


def _named(kind, name, /, **fields) -> dict:
    return complete(kind, colonyname=COLONY, name=name, **fields)


def _cron(name) -> dict:
    return _named(types.Cron, name, interval=3600, workflowspec=json.dumps(_WORKFLOW))


def _generator(name) -> dict:
    return _named(types.Generator, name, trigger=1, workflowspec=json.dumps(_WORKFLOW))


def _function(name) -> dict:
    fields = {"funcname": name, "description": "", "args": [{"name": "a", "enum": ["b"]}]}
    return complete(types.Function, colonyname=COLONY, executorname="holder", **fields)


def _metadata(name) -> dict:
    return {"name": name, "colonyname": COLONY, "locationname": "site", "labels": {"k": "v"}}


def _definition(kind) -> dict:
    size = {"type": "array", "items": {"type": "number", "enum": [1, 2]}, "default": [1]}
    fields = {
        "names": {"kind": kind},
        "schema": {"type": "object", "properties": {"size": size}, "required": ["size"]},
        "handler": {"executorType": TYPE, "functionName": "reconcile", "reconcileInterval": 60},
    }
    return complete(types.BlueprintDefinition, metadata=_metadata(kind), spec=fields)


def _blueprint(name, size=1) -> dict:
    fields = {"metadata": {**_metadata(name), "generation": 1}, "status": {"ready": False}}
    return complete(types.Blueprint, kind="Used", spec={"size": [size]}, **fields)


class Scene:
    """`keys` has the identities of CALLERS, `ids` the objects, `messages` valid fields by type."""

    def __init__(self, site) -> None:
        self.site, self.adapter, self.keys = site, site.adapter, _KEYS
        self.client = site.connect()
        self.reset()

    def call(self, caller, type, /, **fields):
        return self.site.call(self.keys[caller], type, **fields)

    def contents(self) -> dict:
        """Return all documents, without the heartbeats that a timer writes at any moment."""
        masked = dict.fromkeys(("lastheardfromtime", "lastrequest"))
        collections = {name: getattr(self.adapter._data, name) for name in LAYOUTS}
        return {
            name: {each.id: dict(each) | masked for each in collection.find().documents}
            for name, collection in collections.items()
        }

    def reset(self) -> None:
        self.adapter.drop()
        self._add_callers()
        ids = {**self._add_work(), **self._add_records()}
        self.ids = set(ids.values())
        self.messages = {
            **_identity_messages(ids),
            **_work_messages(ids),
            **_content_messages(ids),
            **_blueprint_messages(ids),
        }

    def _add_callers(self) -> None:
        adapter, ids = self.adapter, {name: key.id for name, key in self.keys.items()}
        adapter.set_server_id("", ids["server owner"])
        adapter.add_colony(types.Colony(ids["owner"], COLONY))
        adapter.add_colony(types.Colony(ids["foreign owner"], FOREIGN))
        for name in (*USERS, "removed user"):
            adapter.add_user(types.User(COLONY, ids[name], name))
        for name in EXECUTORS:
            adapter.add_executor(types.Executor(ids[name], TYPE, name, COLONY))
            if name != "pending":
                adapter.approve_executor_by_name(COLONY, name)
        adapter.reject_executor_by_name(COLONY, "rejected")
        adapter.remove_executor_by_name(COLONY, "removed")
        adapter.remove_user_by_name(COLONY, "removed user")
        # These have the names of the callers with the most rights.
        adapter.add_user(types.User(FOREIGN, ids["foreign user"], "initiator"))
        adapter.add_executor(types.Executor(ids["foreign executor"], TYPE, "holder", FOREIGN))
        adapter.approve_executor_by_name(FOREIGN, "holder")

    def _add_work(self) -> dict:
        adapter, initiator = self.adapter, (self.keys["initiator"].id, "initiator")

        def add_graph():
            workflow = types.WorkflowSpec.from_dict(_WORKFLOW)
            return adapter.add_workflow(COLONY, workflow, *initiator).processgraphid

        graph = add_graph()
        running = adapter.assign_process(COLONY, self.keys["holder"].id, 10**6, 2**40).processid
        waiting = types.Process.create(types.FunctionSpec.from_dict(spec()))
        adapter.add_process(waiting)
        attribute = types.Attribute.create(running, COLONY, graph, 1, "old", "v")
        adapter.add_attribute(attribute)
        cron = types.Cron.from_dict(_cron("old"))
        adapter.add_cron(cron)
        generator = types.Generator.from_dict(_generator("old"))
        adapter.add_generator(generator)
        return {
            "graph": graph,
            "waiting graph": add_graph(),
            "running": running,
            "waiting": waiting.processid,
            "attribute": attribute.attributeid,
            "cron": cron.cronid,
            "generator": generator.generatorid,
        }

    def _add_records(self) -> dict:
        adapter = self.adapter
        adapter.add_location(types.Location(name="site", colonyname=COLONY))
        adapter.add_function(function := types.Function.from_dict(_function("f")))
        adapter.add_file(file := types.File(colonyname=COLONY, label="/data", name="old"))
        for kind in ("Used", "Unused"):
            adapter.add_blueprint_definition(types.BlueprintDefinition.from_dict(_definition(kind)))
        adapter.add_blueprint(blueprint := types.Blueprint.from_dict(_blueprint("old")))
        return {
            "function": function.functionid,
            "file": file.fileid,
            "snapshot": adapter.create_snapshot(COLONY, "/data", "old").snapshotid,
            "blueprint": blueprint.blueprintid,
        }


@contextmanager
def open_scene():
    with memory_site() as site:
        yield Scene(site)


def _in_colony(**messages) -> dict:
    return {type: {"colonyname": COLONY, **fields} for type, fields in messages.items()}


def _identity_messages(ids) -> dict:
    holder = {"executorname": "holder"}
    executor = {"executorid": NEW_ID, "executorname": "new", "colonyname": COLONY}
    executor |= {"capabilities": _CAPABILITIES, "allocations": _ALLOCATIONS, "blueprintgen": 1}
    return {
        "version": {"buildversion": "1", "buildtime": ""},
        "getserverinfo": {},
        "getstatistics": {},
        "getcluster": {},
        "changeserverid": {"serverid": NEW_ID},
        "addcolony": {"colony": {"colonyid": NEW_ID, "name": "new"}},
        "getcolonies": {},
        "adduser": {"user": _named(types.User, "new", userid=NEW_ID)},
        "addexecutor": {"executor": complete(types.Executor, **executor, locationname="site")},
        "addlocation": {"location": _named(types.Location, "new")},
        "addfunction": {"fun": _function("g")},
        "removefunction": {"functionid": ids["function"]},
    } | _in_colony(
        removecolony={},
        getcolony={},
        getcolonystats={},
        changecolonyid={"colonyid": NEW_ID},
        getusers={},
        getuser={"name": "user"},
        getuserbyid={"userid": _KEYS["user"].id},
        removeuser={"name": "user"},
        changeuserid={"userid": NEW_ID},
        getexecutors={},
        getexecutor=holder,
        getexecutorbyid={"executorid": _KEYS["holder"].id},
        approveexecutor={"executorname": "pending"},
        rejectexecutor=holder,
        removeexecutor=holder,
        reportallocation={**holder, "allocations": _ALLOCATIONS},
        updateexecutor={**holder, "capabilities": _CAPABILITIES},
        changeexecutorid={"executorid": NEW_ID},
        getlocations={},
        getlocation={"name": "site"},
        removelocation={"name": "site"},
        getfunctions=holder,
    )


def _work_messages(ids) -> dict:
    running, waiting = {"processid": ids["running"]}, {"processid": ids["waiting"]}
    graph, channel = {"processgraphid": ids["graph"]}, {**running, "name": "chat"}
    cron, generator = {"cronid": ids["cron"]}, {"generatorid": ids["generator"]}
    attribute = complete(types.Attribute, targetid=ids["running"], attributetype=1, key="new")
    child = {"parentprocessid": ids["running"], "childprocessid": "", "insert": False}
    entry = {"sequence": 1, "inreplyto": 0, "payload": [104, 105], "payloadtype": "data"}
    listing = {"count": 10, "state": 0}
    return {
        "submitfuncspec": {"spec": _SPEC},
        "getprocess": running,
        "setoutput": {**running, "out": ["a", 1]},
        "closesuccessful": {**running, "out": ["a", 1]},
        "closefailed": {**running, "errors": ["a"]},
        "cancelprocess": waiting,
        "removeprocess": waiting,
        "addattribute": {"attribute": attribute},
        "getattribute": {"attributeid": ids["attribute"]},
        "submitworkflowspec": {"spec": _WORKFLOW},
        "getprocessgraph": graph,
        "cancelprocessgraph": graph,
        "removeprocessgraph": {"processgraphid": ids["waiting graph"]},
        "addchild": {**graph, **child, "spec": {**_SPEC, "nodename": "child"}},
        "addcron": {"cron": _cron("new")},
        "getcron": cron,
        "runcron": cron,
        "removecron": cron,
        "addgenerator": {"generator": _generator("new")},
        "getgenerator": generator,
        "packgenerator": {**generator, "arg": "a"},
        "removegenerator": generator,
        "channelappend": {**channel, **entry},
        "channelread": {**channel, "afterseq": 0, "limit": 0},
        "subscribechannel": {**channel, "afterseq": 0, "timeout": 600},
    } | _in_colony(
        assignprocess={"timeout": -1, "availablecpu": "", "availablemem": ""},
        getprocesses={**listing, "executortype": "", "label": "", "initiator": ""},
        getprocesshist={"executorid": "", "seconds": 3600, "state": 0},
        removeallprocesses={"state": 0},
        pauseassignments={},
        resumeassignments={},
        getpausestatus={},
        getprocessgraphs=listing,
        removeallprocessgraphs={"state": 0},
        getcrons={"count": 10},
        resolvegenerator={"generatorname": "old"},
        getgenerators={"count": 10},
        subscribeprocess={**running, "executortype": TYPE, "state": 1, "timeout": 600},
        subscribeprocesses={"executortype": TYPE, "state": 0, "timeout": 600},
    )


def _content_messages(ids) -> dict:
    running = {"processid": ids["running"]}
    file = {"fileid": ids["file"], "label": "/data", "name": "old"}
    snapshot = {"snapshotid": ids["snapshot"], "name": "old"}
    return {
        "addlog": {**running, "message": "a"},
        "addfile": {"file": _named(types.File, "new", label="/data")},
    } | _in_colony(
        addexecutorlog={"executorname": "holder", "message": "a"},
        getlogs={**running, "executorname": "", "count": 10, "since": 0, "latest": False},
        searchlogs={"text": "", "days": 1, "count": 10},
        getfile={**file, "latest": False},
        getfiles={"label": "/data"},
        getfilelabels={"name": "", "exact": False},
        removefile=file,
        createsnapshot={"label": "/data", "name": "new"},
        getsnapshot=snapshot,
        getsnapshots={},
        removesnapshot=snapshot,
        removeallsnapshot={},
    )


def _blueprint_messages(ids) -> dict:
    old = {"namespace": COLONY, "name": "old"}
    return {
        "addblueprintdefinition": {"blueprintdefinition": _definition("New")},
        "removeblueprintdefinition": {"namespace": COLONY, "name": "Unused"},
        "addblueprint": {"blueprint": _blueprint("new")},
        "getblueprint": old,
        "getblueprints": {"namespace": COLONY, "kind": "", "locationname": ""},
        "updateblueprint": {"blueprint": _blueprint("old", 2), "forcegeneration": False},
        "removeblueprint": old,
        "getblueprinthistory": {"blueprintid": ids["blueprint"], "limit": 10},
        "reconcileblueprint": {**old, "force": True},
    } | _in_colony(
        getblueprintdefinition={"name": "Used"},
        getblueprintdefinitions={},
        updateblueprintstatus={"blueprintname": "old", "status": {"ready": True}},
    )
