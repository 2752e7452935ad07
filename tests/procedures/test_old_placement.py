"""`shard=False` beside a real build of release 0.2.0. `make upgrade` runs this."""

import os
import subprocess

import pytest

import velocity
from support.copying import unsharded
from support.processes.programs import Program
from support.waiting import DEADLINE

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")]


def old_program(code, *arguments):
    return [OLD, "-I", "-c", f"import sys, velocity\n{code}", *map(str, arguments)]


def test_the_old_release_keeps_the_flag_and_its_own_collections_are_placed(tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("claims", shard=False)
    code = """
from velocity.colonyos import ColonyOSAdapter
with velocity.open(sys.argv[1]) as db, db.lock("report"):
    db["claims"].evolve({"fields": {"n": "int"}})
    db["claims"].create_index("n")
    db.queue("emails").put("hello")
    ColonyOSAdapter(db)
"""
    subprocess.run(old_program(code, tmp_path), check=True, timeout=DEADLINE)
    with velocity.open(tmp_path) as db, velocity.open() as target:
        assert unsharded(db) == {"claims"}
        velocity.copy(db, target)
        assert set(target.list_collections()) - unsharded(target) == {"attributes", "files", "logs"}


def test_an_old_owner_ignores_the_flag(tmp_path):
    code = "with velocity.open(sys.argv[1], share=True): print(flush=True); sys.stdin.read()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with Program(old_program(code, tmp_path), **pipes) as owner:
        assert owner.stdout.readline()
        with velocity.open(tmp_path, share=True) as db:
            for _ in range(2):
                assert db.create_collection("claims", shard=False, if_not_exists=True).shard
