"""A restarted server, which has nothing cached. Over TCP, its server thread tries each call first."""

from __future__ import annotations

import shutil

import pytest

import velocity
from support.core_calls import READS, WRITES, fill, prepare
from support.processes.owner import Owner
from support.waiting import DEADLINE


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
