"""Valid messages of every type in which one value, or the bytes of the envelope, are changed."""

import json
import logging
import random
from datetime import UTC, datetime, timedelta
from itertools import groupby
from operator import itemgetter
from select import select

import pytest

from support.colonyos.envelopes import opened, post, signed, subscription
from support.colonyos.scene import FOREIGN, open_scene
from support.colonyos.sites import COLONY

ABSENT = object()
NUMBERS = [0, -1, 2, 2**31, 10**12, 2**63 - 1, -(2**63), 2**63, 10**400, 0.5, 1e308, float("nan")]
TEXTS = ["", "a", "\0", "\ud800", "😀", "a" * 70_000, "(", "-1", "9" * 30 + "Gi", "1e999", FOREIGN]
TEXTS += ["9999-12-31T23:59:59Z", "9999-12-31T23:59:59-23:59", "0001-01-01T00:00:00+23:59"]
LISTS = [[], [None], [""], ["a", "a"], ["\ud800"], [10**400], [{}], json.loads("[" * 90 + "]" * 90)]
OBJECTS = [{}, {"$ne": ""}, {"": None}, {"a.b": "\0"}, {"\ud800": ""}, {"a" * 70_000: ""}]
VALUES = {int: NUMBERS, float: NUMBERS, str: TEXTS, list: LISTS, dict: OBJECTS}
OF_EVERY_TYPE = [ABSENT, None, True, 1, 0.5, "a", ["a"], {"$ne": ""}]

CALLERS = ("holder", "owner", "server owner", "user")
LISTINGS = {  # by the collection that they read
    "colonies": "getcolonies getstatistics",
    "users": "getusers",
    "executors": "getexecutors getcolonystats",
    "locations": "getlocations",
    "functions": "getfunctions",
    "crons": "getcrons",
    "generators": "getgenerators",
    "logs": "getlogs searchlogs",
    "files": "getfiles getfilelabels getfile",
    "snapshots": "getsnapshots",
    "blueprintdefinitions": "getblueprintdefinitions",
    "blueprints": "getblueprints getblueprinthistory",
    "processes": "getprocesses getprocesshist getprocess",
    "attributes": "getprocess",
    "processgraphs": "getprocessgraphs",
    "channels": "channelread",
}
WORK = {"processes", "crons", "generators", "generatorargs"}


@pytest.fixture
def scene(caplog):
    with open_scene() as scene:
        yield scene
    assert [each for each in caplog.get_records("call") if each.levelno >= logging.ERROR] == []


def mutations(value, path=()):
    """Yield (path, replacement) for every value inside a message."""
    if path[-1:] == ("workflowspec",):  # JSON in a string
        yield from mutations(json.loads(value), (*path, "JSON"))
    if path:
        for replacement in (*OF_EVERY_TYPE, *VALUES.get(type(value), ())):
            yield path, replacement
    if isinstance(value, (list, dict)):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield from mutations(value[key], (*path, key))


def replaced(value, path, replacement):
    if not path:
        return replacement
    if path[0] == "JSON":
        inner = replaced(json.loads(value), path[1:], replacement)
        return "" if inner is ABSENT else json.dumps(inner)
    copy = value.copy()
    copy[path[0]] = replaced(value[path[0]], path[1:], replacement)
    if copy[path[0]] is ABSENT:
        del copy[path[0]]
    return copy


def send(scene, type, fields):
    """Send a message as the first caller that is not denied. Return the status and the result."""
    text = json.dumps({"msgtype": f"{type}msg", **fields}).encode()
    if type.startswith("subscribe"):
        body = json.dumps(signed(scene.keys["holder"], type, text))
        with subscription(scene.site.port, body) as socket:  # a valid one may have no frames
            frame = socket.recv_data()[1] if select([socket.sock], [], [], 0.02)[0] else ""
        return opened(frame) if frame else (200, None)
    for caller in CALLERS:
        status, result = post(scene.client, signed(scene.keys[caller], type, text))
        if status != 403:
            break
    return status, result


def check_listings(scene, collections):
    for type in " ".join(LISTINGS.get(name, "") for name in collections).split():
        status, result = send(scene, type, scene.messages[type])
        assert status in (200, 403, 404), (type, result)  # the caller or object may be gone


def check_work(scene):
    """Check that the timers still run, and that all processes can be assigned, closed and listed."""
    adapter, later = scene.adapter, datetime.now(UTC) + timedelta(days=1)
    for generator in adapter.find_generators_by_colony_name(COLONY, 9):
        adapter.pack_generator(generator.generatorid, "a")
    adapter.run_generators()
    adapter.run_crons()
    adapter.run_crons(later)
    adapter.time_out_processes()
    while True:
        status, process = send(scene, "assignprocess", scene.messages["assignprocess"])
        if status != 200:
            break
        assert send(scene, "closesuccessful", {"processid": process["processid"]})[0] == 200
    assert status in (403, 404, 503), process
    for type in ("getprocesses", "getprocessgraphs"):
        assert send(scene, type, {"colonyname": COLONY, "count": 100, "state": 2})[0] in (200, 403)


def check_mutation(scene, type, path, replacement):
    before = scene.contents()
    status, result = send(scene, type, replaced(scene.messages[type], path, replacement))
    assert status != 500, result
    changed = [name for name, documents in scene.contents().items() if documents != before[name]]
    assert status == 200 or not changed, result
    check_listings(scene, ["channels"] if type == "channelappend" else changed)
    if WORK.intersection(changed):
        check_work(scene)
    if changed:
        scene.reset()


@pytest.mark.slow
def test_a_changed_field_is_rejected_or_can_be_read_back(scene):
    """Each field of each message gets one of its replacements."""
    rng = random.Random(1)
    for type in list(scene.messages):
        for _, choices in groupby(mutations(scene.messages[type]), itemgetter(0)):
            path, replacement = rng.choice(list(choices))
            print(f"{type} {path} {replacement!a:.80}")
            check_mutation(scene, type, path, replacement)


def test_a_changed_envelope_gets_a_reply(scene):
    rng = random.Random(3)
    body = scene.keys["user"].envelope("getcolony", colonyname=COLONY)
    for path, replacement in mutations(envelope := json.loads(body)):
        assert post(scene.client, replaced(envelope, path, replacement))[0] in (400, 403)
    text = json.dumps({"msgtype": "submitfuncspecmsg", **scene.messages["submitfuncspec"]}).encode()

    def spliced(data):
        at = rng.randrange(len(data))
        return (
            data[:at]
            + bytes(rng.choices(b'"\\[]{},:-e9u \0\xff', k=rng.randrange(3)))
            + data[at + rng.randrange(3) :]
        )

    for _ in range(100):
        assert post(scene.client, spliced(body))[0] in (200, 400, 403)
        assert post(scene.client, signed(scene.keys["user"], "submitfuncspec", spliced(text)))[
            0
        ] in (200, 400, 403)
    check_listings(scene, ["processes"])
