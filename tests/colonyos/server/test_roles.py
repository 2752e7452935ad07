"""Every message type with every role."""

import fnmatch
import json
import re
from select import select

import pytest

from support.colonyos.envelopes import opened, post, subscription
from support.colonyos.scene import CALLERS, open_scene
from support.colonyos.sites import spec
from support.manual import read_page
from support.waiting import eventually
from velocity.py.colonyos.server.messages.table import MESSAGE_TYPES

# These send a message of a caller who is allowed, but without a signature that is valid for it.
FORGERS = ("unsigned", "malformed signature", "signature of another message")

ANYONE = {*CALLERS, *FORGERS}
OWNER, HOLDER = {"owner"}, {"holder"}
USERS, APPROVED = {"user", "initiator"}, {"holder", "executor"}
UNAPPROVED = {"pending", "rejected"}
MEMBERS = USERS | APPROVED

# The callers that are allowed. All others are denied. Messages name the executor "holder" and the
# process that it runs, which "initiator" submitted.
TABLE = [
    (ANYONE, "version getserverinfo"),
    ({"server owner"}, "getstatistics getcluster changeserverid"),
    ({"server owner"}, "addcolony removecolony getcolonies"),
    (OWNER, "changecolonyid adduser removeuser addlocation removelocation"),
    (OWNER, "addexecutor approveexecutor rejectexecutor removeexecutor"),
    (OWNER, "removeallprocesses removeallprocessgraphs pauseassignments resumeassignments"),
    (OWNER, "addblueprintdefinition removeblueprintdefinition"),
    (MEMBERS | OWNER, "getblueprintdefinition getblueprintdefinitions getblueprinthistory"),
    (MEMBERS | OWNER, "addblueprint getblueprint getblueprints updateblueprint removeblueprint"),
    (MEMBERS | UNAPPROVED, "getusers getuser getuserbyid getexecutors"),
    (MEMBERS | UNAPPROVED, "getlocations getlocation getpausestatus"),
    (MEMBERS, "getcolony getcolonystats getexecutor getexecutorbyid getfunctions"),
    (MEMBERS, "submitfuncspec getprocess getprocesses getprocesshist getattribute"),
    (MEMBERS, "cancelprocess removeprocess subscribeprocess subscribeprocesses"),
    (MEMBERS, "submitworkflowspec getprocessgraph getprocessgraphs"),
    (MEMBERS, "cancelprocessgraph removeprocessgraph"),
    (MEMBERS, "addcron getcron getcrons runcron removecron"),
    (MEMBERS, "addgenerator getgenerator resolvegenerator getgenerators"),
    (MEMBERS, "packgenerator removegenerator getlogs searchlogs"),
    (MEMBERS, "addfile getfile getfiles getfilelabels removefile"),
    (MEMBERS, "createsnapshot getsnapshot getsnapshots removesnapshot removeallsnapshot"),
    (MEMBERS, "updateblueprintstatus reconcileblueprint"),
    (USERS, "changeuserid"),
    (APPROVED | UNAPPROVED, "changeexecutorid"),
    (APPROVED, "assignprocess"),
    (HOLDER, "reportallocation updateexecutor addfunction removefunction addexecutorlog"),
    (HOLDER, "setoutput closesuccessful closefailed addattribute addchild addlog"),
    (HOLDER | {"initiator"}, "channelappend channelread subscribechannel"),
]
ALLOWED = {type: callers for callers, types in TABLE for type in types.split()}
READS = ("get", "version", "search", "resolve", "subscribe", "channelread")
NOT_STORED = ("channelappend",)


@pytest.fixture(scope="module")
def shared_scene():
    with open_scene() as scene:
        yield scene


@pytest.fixture
def scene(shared_scene):
    shared_scene.reset()
    return shared_scene


def request_of(scene, caller, type, **changes) -> bytes:
    fields = {**scene.messages[type], **changes}
    if caller not in FORGERS:
        return scene.keys[caller].envelope(type, **fields)
    key = scene.keys[min(ALLOWED[type] & set(CALLERS))]
    other = json.loads(key.envelope(type, **fields, other=1))["signature"]
    signature = dict(zip(FORGERS, ("", "f" * 130, other), strict=True))[caller]
    return json.dumps({**json.loads(key.envelope(type, **fields)), "signature": signature}).encode()


def reply_to(scene, caller, type, **changes):
    body = request_of(scene, caller, type, **changes)
    if not type.startswith("subscribe"):
        return post(scene.client, body)
    with subscription(scene.site.port, body) as socket:

        def has_frame():  # a subscription is not acknowledged, so it may miss the first process
            scene.call("user", "submitfuncspec", spec=spec())
            return select([socket.sock], [], [], 0.01)[0]

        if type == "subscribeprocesses" and caller in ALLOWED[type]:
            eventually(has_frame)
        return opened(socket.recv_data()[1])


def assert_denied(scene, caller, type, **changes):
    status, error = reply_to(scene, caller, type, **changes)
    assert status == 403, (caller, error)
    assert error["message"].startswith("Access denied"), caller


def test_the_table_has_each_message_type_once(scene):
    listed = sorted(f"{type}msg" for _, types in TABLE for type in types.split())
    assert listed == sorted(MESSAGE_TYPES)
    assert len(listed) == 99
    assert scene.messages.keys() == ALLOWED.keys()


def test_the_manual_has_the_role_of_each_message_type():
    roles = {
        "Anyone, unsigned": ANYONE,
        "Server owner": {"server owner"},
        "Colony owner": OWNER,
        "Member": MEMBERS,
        "Member or unapproved executor": MEMBERS | UNAPPROVED,
        "Member or colony owner": MEMBERS | OWNER,
        "User": USERS,
        "Any executor": APPROVED | UNAPPROVED,
        "Approved executor": APPROVED,
        "The named executor": HOLDER,
        "The process's executor": HOLDER,
        "The process's executor or initiator": HOLDER | {"initiator"},
    }
    rows = re.findall(r"^\| (.+) \| (.+) \|$", read_page("docs/colonyos/security.md"), re.MULTILINE)
    left, documented = {name.removesuffix("msg") for name in MESSAGE_TYPES}, {}
    for role, cell in rows[2:]:
        for pattern in ["*"] if cell == "All others" else re.findall("`(.+?)`", cell):
            types = fnmatch.filter(left, pattern)
            assert types, pattern
            documented.update(dict.fromkeys(types, roles[role]))
            left.difference_update(types)
    assert documented == ALLOWED


def test_a_subscription_must_use_the_websocket(scene):
    status, error = post(scene.client, request_of(scene, "user", "subscribeprocesses"))
    assert (status, error["message"]) == (400, "subscribeprocessesmsg must be sent to /pubsub")


@pytest.mark.unsampled
@pytest.mark.parametrize("type", ALLOWED)
def test_a_message_is_accepted_from_exactly_its_roles(scene, type):
    if type == "resumeassignments":
        scene.call("owner", "pauseassignments", **scene.messages[type])
    if "channel" in type:
        scene.call("initiator", "channelappend", **scene.messages["channelappend"])
    before = scene.contents()
    for caller in sorted(ANYONE - ALLOWED[type]):
        assert_denied(scene, caller, type)
    assert scene.contents() == before
    if "channel" in type:
        assert len(scene.call("holder", "channelread", **scene.messages["channelread"])) == 1

    for caller in sorted(ALLOWED[type]):
        status, result = reply_to(scene, caller, type)
        assert status == 200, (caller, result)
        if not type.startswith(READS + NOT_STORED):
            assert scene.contents() != before, caller
            scene.reset()
            before = scene.contents()
    assert type == "subscribeprocesses" or scene.contents() == before


@pytest.mark.parametrize("name", ["pending", "rejected", "removed", "user"])
def test_an_executor_without_approval_can_only_describe_itself(scene, name):
    function = {**scene.messages["addfunction"]["fun"], "executorname": name}
    assert_denied(scene, name, "addfunction", fun=function)
    assert_denied(scene, name, "addexecutorlog", executorname=name)
    for type in ("reportallocation", "updateexecutor"):
        status, _ = reply_to(scene, name, type, executorname=name)
        assert status == (200 if name in UNAPPROVED else 403)


def test_a_holder_that_is_rejected_loses_its_rights(scene):
    scene.call("owner", "rejectexecutor", **scene.messages["rejectexecutor"])
    for type, callers in ALLOWED.items():
        if not callers & UNAPPROVED and type not in ("reportallocation", "updateexecutor"):
            assert_denied(scene, "holder", type)


def test_naming_another_colony_gives_no_access_to_an_object(scene):
    """The callers have their roles in the colony that the messages name, and know the ids."""
    foreign = {"colonyname": "foreign", "namespace": "foreign"}
    before = scene.contents()
    for type, fields in scene.messages.items():
        if any(name.endswith("id") and value in scene.ids for name, value in fields.items()):
            for caller in ("foreign owner", "foreign user", "foreign executor"):
                status, result = reply_to(scene, caller, type, **foreign)
                assert status in (403, 404) or result == {}, (type, caller, result)
    assert scene.contents() == before
