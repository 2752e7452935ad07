"""A restarted server, which has nothing cached. Over TCP, its server thread tries each call first."""

import shutil

import pytest

import velocity
from support.core_calls import READS, WRITES, fill, prepare
from support.processes.owner import Owner
from support.waiting import DEADLINE


@pytest.mark.slow
@pytest.mark.parametrize("compacted", [False, True], ids=["log", "compacted"])
def test_each_call_as_the_first_after_a_restart(durable_mode, compacted, tmp_path):
    with velocity.open(tmp_path / "filled", storage_mode=durable_mode) as db:
        fill(db)
        if compacted:
            db.compact()
    address = tmp_path / "address"
    with Owner(tmp_path / "empty") as server:
        for name, call in (READS | WRITES).items():
            data = shutil.copytree(tmp_path / "filled", tmp_path / name)
            server.do(
                "import pathlib; db.close();"
                f"db = velocity.open({str(data)!r}, storage_mode={durable_mode!r});"
                "address, = velocity.serve(db, '127.0.0.1:0').addresses;"
                f"pathlib.Path({str(address)!r}).write_text(address)"
            )
            with velocity.connect(address.read_text(), timeout=DEADLINE) as remote:
                prepare(remote)
                assert call(remote), name


@pytest.mark.parametrize("served", [False, True], ids=["embedded", "served"])
@pytest.mark.parametrize("cached", [3, 40])
def test_a_get_many_that_needs_the_disk_counts_each_document_once(tmp_path, served, cached):
    ids = [f"d{n}" for n in range(cached + 1)]
    with velocity.open(tmp_path / "counted", storage_mode="persistent") as db:
        db.create_collection("c").put_many((id, {"text": "x" * 200}) for id in ids)
    with (
        velocity.open(tmp_path / "counted", storage_mode="persistent") as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses, timeout=DEADLINE) as client,
    ):
        c = (client if served else db)["c"]
        c.get_many(ids[:-1])
        before = db.stats()
        assert all(c.get_many(ids))
        after = db.stats()
    misses = after.cache_misses - before.cache_misses
    assert misses and after.cache_hits - before.cache_hits + misses == len(ids)
