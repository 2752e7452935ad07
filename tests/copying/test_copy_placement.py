"""`shard=False` lasts through reopening, backups and copies."""

import json

import velocity
from support.copying import unsharded
from velocity.py.colonyos.storage.collections import LAYOUTS
from velocity.py.tools.cli.program import main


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
