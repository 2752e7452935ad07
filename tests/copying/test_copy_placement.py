"""`shard=False` lasts through reopening, backups and copies, also with release 0.2.0."""

from __future__ import annotations

import json
import os
import subprocess

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.cli.program import main
from velocity.py.colonyos.storage.collections import LAYOUTS

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
with_old_release = pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")


def unsharded(db):
    return {name for name in db.list_collections() if not db[name].shard}


def old_program(code, *arguments):
    return [OLD, "-I", "-c", f"import sys, velocity\n{code}", *map(str, arguments)]


def test_it_lasts_through_reopening_a_restore_and_a_copy(tmp_path, capsys):
    with velocity.open(tmp_path / "first") as db:
        db.create_collection("claims", shard=False)
        db.create_collection("users")
        db.queue("emails")
    with velocity.open(tmp_path / "first") as db:
        db.backup(tmp_path / "backup")
    velocity.restore(tmp_path / "backup", tmp_path / "second")
    velocity.copy(tmp_path / "second", tmp_path / "third")
    assert main(["collections", "-d", str(tmp_path / "third"), "--json"]) == 0
    listed = map(json.loads, capsys.readouterr().out.splitlines())
    assert [each["name"] for each in listed if not each["shard"]] == ["claims", "emails"]


def test_an_existing_target_gets_the_flag_and_keeps_its_handles():
    with velocity.open() as source, velocity.open() as target:
        source.create_collection("claims", shard=False).put("a", {})
        claims = target.create_collection("claims")
        velocity.copy(source, target)
        assert not claims.shard and "a" in claims


def test_our_own_collections_are_recognized_without_the_flag():
    with velocity.open() as source, velocity.open() as target:
        for name in ("emails", "celery_results", "celery_notes"):
            source.create_collection(name)
        source.queue("emails")
        for name in ("processes", "logs"):
            source.create_collection(name, LAYOUTS[name].schema(name))
        source.create_collection("users", velocity.Schema("users").add_field("name", "string"))
        assert not unsharded(source)
        velocity.copy(source, target)
        assert unsharded(target) == {"emails", "celery_results", "processes"}


@with_old_release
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


@with_old_release
def test_an_old_owner_ignores_the_flag(tmp_path):
    code = "with velocity.open(sys.argv[1], share=True): print(flush=True); sys.stdin.read()"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with Program(old_program(code, tmp_path), **pipes) as owner:
        assert owner.stdout.readline()
        with velocity.open(tmp_path, share=True) as db:
            for _ in range(2):
                assert db.create_collection("claims", shard=False, if_not_exists=True).shard
