"""The routine operations of a large cluster, one after another, while its workers run."""

import os
import shutil

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.cluster.scheduler.traffic import Traffic
from support.cluster.volumes import fill, volumes
from support.waiting import eventually

pytestmark = pytest.mark.slow

COUNT = int(os.environ.get("VELOCITY_TEST_ROUTINE_DOCUMENTS", 1_000_000))
BATCH = 10_000
VOLUME = 128 + COUNT // 2500  # MiB


def test_no_job_is_lost_or_repeated_and_the_replicas_end_equal(tmp_path):
    with volumes(tmp_path, *[VOLUME] * 3), Deployment(tmp_path) as nodes:
        for flags in nodes.flags.values():
            flags += ["--election-timeout", "2"]
        nodes.start()
        with nodes.connect() as db:
            users = retried(lambda: db.create_collection("users", consistency="strong"))
            for start in range(0, COUNT, BATCH):
                users.put_many({f"u{n}": {"n": n} for n in range(start, start + BATCH)})
        options = {"seed": 1, "rate": 10, "lease": 10, "holds": False}
        with Traffic(nodes, **options) as traffic:
            traffic.start()
            traffic.start()
            for operation in build_an_index, evolve_the_schema, replace_a_node, fill_and_free:
                traffic.wait_for_progress()
                operation(nodes)
            traffic.wait_for_progress()
            traffic.finish()
        for name in nodes.addresses:
            assert "is suspended" not in nodes.log(name)
            with nodes.connect(name) as db:
                assert db["users"].count({"plan": "free"}) == COUNT
                assert [each.entries for each in db["users"].indexes] == [COUNT]


def build_an_index(nodes):
    with nodes.connect() as db:
        db["users"].create_index("n", unique=True)


def evolve_the_schema(nodes):
    schema = velocity.Schema("users").add_field("n", "int")
    with nodes.connect() as db:
        db["users"].evolve(schema.add_field("plan", "string", default="free"))


def replace_a_node(nodes):
    lost = nodes.leader()
    nodes.kill(lost)
    for path in (nodes.directory / lost).iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    nodes.start(lost, membership=["--join", ",".join(nodes.addresses.values())])
    nodes.wait_for_voters(3)


def fill_and_free(nodes):
    with nodes.connect(timeout=20) as db:
        files = db.create_collection("files", consistency="strong")
        assert fill(files.put_many, counts=(64, 4)) > 1000
        with pytest.raises(velocity.StorageError):
            db["users"].update_where({}, {"archived": False})
        assert db["users"].find_one({"n": 7}).id == "u7"
        db.drop_collection("files")
        eventually(lambda: db.health().checks["disk"].startswith("ok"), every=0.5)
