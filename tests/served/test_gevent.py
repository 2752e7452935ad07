"""Under gevent's monkey patching, no call blocks the other greenlets indefinitely."""

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from support.processes.owner import Owner
from support.processes.programs import Program
from support.waiting import DEADLINE

pytestmark = pytest.mark.skipif(find_spec("gevent") is None, reason="gevent is not installed")

PATCH = "from gevent import monkey; monkey.patch_all()\n"
IMPORT = "import velocity, velocity.py.shared.opening, velocity.py.server.serving\n"
PROGRAM = """
import gevent, os, sys
from velocity.py.runtime import forks, threads

def exercise(db, reader):
    c = db.create_collection("c", if_not_exists=True)
    c.put("a", {"n": 0})
    reader.refresh()
    with reader["c"].watch() as watch:
        watching = gevent.spawn(lambda: [next(watch).document["n"] for _ in range(20)])
        gevent.sleep(0)
        calls = [gevent.spawn(c.update, "a", {"$inc": {"n": 1}}) for _ in range(20)]
        calls += [gevent.spawn(c.create_index, "n") for _ in range(3)]
        gevent.joinall([watching, *calls], raise_error=True)
    assert watching.value == list(range(1, 21))
    db.backup("backup.vdb")
    queue = db.queue("jobs")
    claiming = gevent.spawn(queue.claim, wait=60)
    gevent.sleep(0)
    queue.put("a")
    assert claiming.get().done()

with velocity.open("data", share=True) as db:
    exercise(db, db)
    with velocity.open("data", read_only=True) as reader:
        exercise(db, reader)
    with velocity.connect("unix:data/velocity.sock") as remote:
        exercise(remote, remote)

tls = velocity.TLSConfig(*(f"{sys.argv[1]}/{name}" for name in ("ca.pem", "node.pem", "node.key")))
for secure, os.environ["VELOCITY_OPENSSL"] in ((None, ""), (tls, ""), (tls, "none")):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0", tls=secure) as server:
        with velocity.connect(*server.addresses, tls=secure) as remote:
            exercise(remote, remote)

# Both processes have the greenlet whose call is in flight, but only the parent gets the reply.
with velocity.open("data", share=True), velocity.connect("unix:data/velocity.sock") as remote:
    with remote["c"].watch() as watch:
        waiting = gevent.spawn(watch.next, 60)
        gevent.sleep(0)
        inherited = [each for each in forks._resets if hasattr(each, "fileno") and each.fileno() >= 0]
        if (child := os.fork()) == 0:
            os._exit(any(each.fileno() >= 0 for each in inherited))
        assert inherited and os.waitpid(child, 0)[1] == 0
        remote["c"].put("forked", {})
        assert waiting.get().id == "forked"

# An upsert that waits for a native thread lets the greenlet run that releases this thread.
with velocity.open() as db:
    c, gate, holding = db.create_collection("c"), threads.native_lock(), []
    def hold():
        with db._backend.lock_collections([c]):
            holding.append(True)
            gate.acquire()
    with gate:
        threads.BackgroundThread("holder", hold)
        assert threads.wait_cooperatively(lambda _: holding, 60)
        upserting = gevent.spawn(c.update_where, {"k": 1}, {"n": 1}, upsert=True)
        gevent.sleep(0)
        assert len(c) == 0
    assert upserting.get() == 1

try:
    velocity.open("node", cluster=velocity.ClusterConfig("a", "127.0.0.1:0"))
except velocity.ConfigError as error:
    print(error)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "start", [PATCH + IMPORT, IMPORT + PATCH], ids=["patched-first", "imported-first"]
)
def test_sharing_read_only_serving_and_watching_under_gevent(tmp_path, start):
    command = [sys.executable, "-c", start + PROGRAM, Path(__file__).with_name("certificates")]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done.stderr
    assert "a cluster node cannot run under gevent" in done.stdout


TIME_LIMIT = """
import gevent, signal, sys, velocity

error = TimeoutError("late")
def interrupt(number, frame):
    raise error
signal.signal(signal.SIGALRM, interrupt)

with velocity.connect("unix:velocity.sock", timeout=5) as db:
    print("connected", flush=True)
    sys.stdin.readline()
    gevent.spawn(signal.setitimer, signal.ITIMER_REAL, 0.1)  # runs once the call waits
    try:
        db.list_collections()
    except Exception as caught:
        print(caught is error or caught, flush=True)
"""


@pytest.mark.slow
def test_the_time_limit_of_a_signal_handler_interrupts_a_call(tmp_path):
    command = [sys.executable, "-c", PATCH + TIME_LIMIT]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with Owner(tmp_path, share=True) as owner, Program(command, cwd=tmp_path, **pipes) as client:
        assert client.stdout.readline() == "connected\n"
        owner.pause()
        print(file=client.stdin, flush=True)
        assert client.stdout.readline() == "True\n"
