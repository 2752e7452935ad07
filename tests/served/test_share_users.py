"""Two users share a directory through its group, whatever their umask and primary group."""

import contextlib
import os
import subprocess
import sys
from importlib.util import find_spec

import pytest

from support.processes.children import TESTS
from support.processes.programs import Program
from support.waiting import DEADLINE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.other_user,
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to switch users"),
]

GROUP, WEB, WORKER = 61000, 61001, 61002
SEARCH = bool(find_spec("tantivy"))
PROGRAM = f"""
import os, sys, tempfile, velocity
import velocity.py.client.queue

def use(db):
    schema = velocity.Schema("notes").add_field("text", "string", fulltext={SEARCH})
    notes = db.create_collection("notes", schema, if_not_exists=True)
    notes.add(dict(text="hello"))
    db.queue("jobs").put(0)
    assert db.queue("jobs").claim().done()
    db.compact()
    if {SEARCH}:
        assert len(notes.search("hello", limit=100)) == len(notes)
    return len(notes)

def shared(path=sys.argv[1], timeout={DEADLINE}):
    return velocity.open(path, share=True, storage_mode="persistent", timeout=timeout)

# Imports everything, because the user may have no access to the interpreter.
with tempfile.TemporaryDirectory() as warm, shared(warm):
    with velocity.connect(f"unix:{{warm}}/velocity.sock", timeout={DEADLINE}) as client:
        use(client)
user, *groups = map(int, sys.argv[2:])
os.setgroups(groups), os.setgid(user), os.setuid(user), os.umask(0o077)
for line in sys.stdin:
    try:
        print(eval(line), flush=True)
    except velocity.VelocityError as error:
        print(type(error).__name__, error, flush=True)
"""


class User(Program):
    def run(self, expression):
        print(expression, file=self.stdin, flush=True)
        return self.stdout.readline().strip()


@pytest.fixture
def data(tmp_path):
    (path := tmp_path / "data").mkdir()
    os.chown(path, 0, GROUP)
    path.chmod(0o770)
    return path


@pytest.fixture
def start(data):
    def started(*ids):
        command = [sys.executable, "-c", PROGRAM, data, *map(str, ids)]
        pipes = dict.fromkeys(["stdin", "stdout"], subprocess.PIPE)
        return stack.enter_context(User(command, cwd=TESTS.parent, text=True, **pipes))

    with contextlib.ExitStack() as stack:
        yield started


@pytest.mark.parametrize("killed", [False, True], ids=["exit", "kill"])
@pytest.mark.parametrize(("uid", "mode"), [(0, 0o770), (0, 0o2770), (WEB, 0o770)])
def test_ownership_moves_between_the_users(data, start, uid, mode, killed):
    os.chown(data, uid, GROUP)
    data.chmod(mode)
    owner = start(WEB, GROUP)
    assert owner.run("use(db := shared())") == "1"
    for user, count in (WORKER, 2), (WEB, 4):
        client = start(user, GROUP)
        assert client.run("use(db := shared()), db.owner") == str((count, owner.pid))
        if sys.platform == "linux":
            assert client.run("bool(db._backend.pool.take().find_mailbox())") == "True"
        assert client.run("bool(db._backend.pool.take().had_no_effect)") == "True"
        if killed:
            owner.kill()
        owner.communicate()
        assert client.run("db.owner, use(db)") == str((client.pid, count + 1))
        owner = client
    owner.communicate()
    for path in data.rglob("*"):
        assert (path.stat().st_gid, path.stat().st_mode & 0o067) == (GROUP, 0o060), path
    assert len(list(data.glob("search/*"))) == SEARCH


def test_missing_permissions_are_reported_as_such(data, start):
    owner, client, outsider = start(WEB, GROUP), start(WORKER, GROUP), start(WORKER)
    assert owner.run("use(db := shared())") == "1"
    (data / "velocity.sock").chmod(0o600)
    for user in (client, outsider):
        error = user.run("shared(timeout=0.1)")
        assert error.startswith("StorageError") and "permission denied" in error.lower(), error
    owner.kill()
    owner.communicate()
    (data / "SHARED.tmp").touch(0o600)
    assert client.run("use(db := shared())") == "2"
