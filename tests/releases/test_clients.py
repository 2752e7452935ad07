"""A server accepts the recorded requests of a released client, and responds as it expects."""

import signal
from urllib.parse import urlsplit

import pytest

import velocity
from support.processes.serve import ServeProcess
from support.releases.archives import each_store
from support.releases.manifests import state_of
from support.releases.replay import replay
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

# The responses include the server's configuration.
RECORDED_SETTINGS = 'timeout = 60\nreplication_factor = 3\ndefault_consistency = "local"\n'


def check_effects(db, manifest):
    """Compare the client's writes, without their timestamps."""
    for name, expected in manifest["afterwards"].items():
        state = state_of(db[name])
        rows = [[row.id, row.version, bool(row.expires), row.fields] for row in state["documents"]]
        assert state | {"documents": rows} == expected, name
    for id, expected in manifest.get("jobs afterwards", {}).items():
        job = db.queue("jobs").get(id)
        assert (job and [job.state, job.attempts, job.result]) == expected, id


@each_store("conversation")
def test_recorded_client_is_served(archive, tmp_path):
    recording = archive.manifest["conversation"]
    flags = ["--storage-mode", "persistent"]
    if recording["node"]:
        pytest.importorskip("pysyncobj")
        flags += ["--node-id", "n1"]
    config = RECORDED_SETTINGS + recording.get("grants", "")
    backup = tmp_path / "backup.vdb"
    with ServeProcess(archive.path.parent, "tcp", config, flags) as server:
        url = urlsplit(server.url)
        with velocity.connect(url.netloc, timeout=DEADLINE, token=recording.get("token")) as db:
            len(db["users"])  # waits until a node has been elected
            backup.write_bytes(replay((url.hostname, url.port), recording))
            check_effects(db, archive.manifest)
            server.stop(signal.SIGTERM)
    velocity.restore(backup, tmp_path / "restored")
    with velocity.open(tmp_path / "restored") as db:
        check_effects(db, archive.manifest)
