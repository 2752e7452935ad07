"""A message with a small reply examines no more documents on a larger site."""

import subprocess
import sys
from datetime import timedelta

import pytest

from support.cluster.deployment import environment_for
from support.colonyos.scene import FOREIGN, open_scene
from support.colonyos.sites import COLONY, TYPE, spec
from support.waiting import DEADLINE
from velocity import colonyos as types
from velocity._core.engine import work_count_start, work_examined
from velocity.py.colonyos.server.messages.table import MESSAGE_TYPES
from velocity.py.colonyos.storage.store import now

SMALL, LARGE = 1500, 4500
OWN_LOG, BY_NAME = {"executorname": "holder"}, {"fileid": "", "latest": True}
SITE_WIDE = ("getstatistics", "getcluster", "getcolonies")
UNLIMITED = ("getusers", "getexecutors", "getsnapshots", "getblueprints")  # their replies grow
READS = [name[:-3] for name in MESSAGE_TYPES if name.startswith(("get", "search", "resolve"))]
CASES = [
    *((type, {}) for type in READS if type not in UNLIMITED),
    ("searchlogs", {"text": "loss"}),
    *(
        ("getlogs", source | form)
        for source in ({"count": 5}, OWN_LOG, {"executorname": "executor"})
        for form in ({}, {"latest": True}, {"since": 100})
    ),
    *(
        ("getprocesses", {"state": state, **filter})
        for state in (types.WAITING, types.SUCCESS, types.FAILED)
        for filter in ({}, {"executortype": TYPE}, {"label": "rare"}, {"initiator": "user"})
    ),
    *(
        ("getprocesshist", {"executorid": executor, **period})
        for executor in ("", "busy", "idle")
        for period in (
            {"state": types.SUCCESS, "seconds": 600},  # many in the state
            {"state": types.CANCELLED, "seconds": 86_400},  # many in the period
            {"state": types.FAILED, "seconds": 86_400},  # many in each, but none in both
        )
    ),
    ("getprocessgraphs", {"state": types.FAILED}),
    ("getfile", BY_NAME),
    ("getfilelabels", {"name": "/d"}),
    ("getfilelabels", {"name": "/data", "exact": True}),
    ("getblueprints", {"kind": "Used"}),
    ("getblueprints", {"kind": "Many", "locationname": "site"}),
]


def process(state, hours):
    made = types.Process.create(types.FunctionSpec.from_dict(spec(label="common")))
    made.state, made.assignedexecutorid = state, "" if state == types.WAITING else "busy"
    made.submissiontime = made.starttime = made.endtime = now() - timedelta(hours=hours)
    return made


def grow(scene, numbers):
    running = scene.messages["getlogs"]["processid"]
    generator = scene.messages["getgenerator"]["generatorid"]
    blueprint = scene.messages["getblueprinthistory"]["blueprintid"]
    for make in (
        lambda n: types.Log(running, COLONY, "holder", f"loss {n}", n),
        lambda n: types.Log("", FOREIGN, "executor", "of a namesake", n),
        lambda n: process(types.WAITING, 2),
        lambda n: process(types.SUCCESS, 2),
        lambda n: process(types.FAILED, 48),
        lambda n: types.ProcessGraph(colonyname=COLONY, state=types.SUCCESS),
        lambda n: types.File(colonyname=COLONY, label="/data", name="old", sequencenr=n),
        lambda n: types.File(colonyname=COLONY, label="/data/all", name=f"{n}", sequencenr=n),
        lambda n: types.User(COLONY, name=f"{n}"),
        lambda n: types.Executor(executorname=f"{n}", colonyname=COLONY, state=n % 4),
        lambda n: types.Function(executorname=f"{n}", colonyname=COLONY),
        lambda n: types.Cron(colonyname=COLONY, name=f"{n}"),
        lambda n: types.Generator(colonyname=COLONY, name=f"{n}"),
        lambda n: types.GeneratorArg.create(generator, COLONY, "a"),
        lambda n: types.Snapshot(colonyname=COLONY, name=f"{n}"),
        lambda n: types.BlueprintHistory(blueprintid=blueprint, generation=n),
        lambda n: types.Blueprint(
            kind="Many", metadata=types.BlueprintMetadata(name=f"{n}", colonyname=COLONY)
        ),
    ):
        scene.adapter.load(map(make, numbers))


def examined(scene, type, fields):
    before = work_examined()
    caller = "server owner" if type in SITE_WIDE else "user"
    scene.call(caller, type, **scene.messages[type] | fields)
    return work_examined() - before


@pytest.mark.slow
def test_reads_do_not_grow_with_the_site():
    """Counting cannot be turned off again, so it has its own process."""
    environment = environment_for(sys.executable)
    subprocess.run([sys.executable, __file__], env=environment, timeout=DEADLINE, check=True)


if __name__ == "__main__":
    work_count_start()
    with open_scene() as scene:
        counts = []
        for numbers in (range(SMALL), range(SMALL, LARGE)):
            grow(scene, numbers)
            counts.append([examined(scene, *case) for case in CASES])
        assert examined(scene, "searchlogs", {"text": "absent"}) >= LARGE  # the counter works
    rows = zip(CASES, *counts, strict=True)
    grown = [f"{case}: {small}, then {large}" for case, small, large in rows if large > small + 20]
    assert not grown, "\n".join(grown)
