"""`velocity import` reads the exports of earlier releases."""

import subprocess
import sys
from datetime import datetime

import pytest

import velocity
from support.cluster.deployment import VELOCITY, environment_for
from support.releases import queue_slots
from support.releases.archives import each_store
from support.releases.manifests import definition_in, rows_in, state_of
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow


def check_documents(rows, expected):
    """Compare fields and expiry. An import assigns new versions and timestamps."""
    assert rows.keys() == expected.keys()
    for id, old in expected.items():
        new = rows[id]
        assert new.fields == old.fields, id
        assert (new.expires is None) == (old.expires is None), id
        if old.expires:
            shift = datetime.fromisoformat(new.expires) - datetime.fromisoformat(old.expires)
            assert abs(shift.total_seconds()) < 5, id


@pytest.mark.parametrize("format", ["json", "msgpack"])
@each_store("exports")
def test_export_is_imported(archive, format, tmp_path):
    pytest.importorskip(format)
    files = [file for file, each in archive.manifest["exports"].items() if each == format]
    assert files
    for file in files:
        target = tmp_path / f"from {file}"
        command = [*VELOCITY, "import", "-d", target, archive.path / file, "--format", format]
        subprocess.run(command, env=environment_for(sys.executable), check=True, timeout=DEADLINE)
        with velocity.open(target, storage_mode="persistent") as db:
            for name, expected in archive.manifest["collections"].items():
                state = state_of(db[name]) if name in db else {"documents": []}
                if archive.manifest.get("schemas"):
                    assert definition_in(state) == definition_in(expected), name
                    assert state.get("native_types") == expected.get("native_types"), name
                check_documents(rows_in(state), rows_in(expected))


@each_store("queue exports")
def test_exported_queue_continues(archive, tmp_path):
    for file in archive.manifest["exports"]:
        target = tmp_path / f"from {file}"
        command = [*VELOCITY, "import", "-d", target, archive.path / file, "-c", queue_slots.NAME]
        command += ["--id-field", "_id"] if file.endswith(".csv") else []
        subprocess.run(command, env=environment_for(sys.executable), check=True, timeout=DEADLINE)
        with velocity.open(target) as db:
            queue_slots.check_and_work(db, archive.manifest["queue_slots"])
