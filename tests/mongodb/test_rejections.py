"""A call that the server's limits or settings rule out raises a clear error."""

import pytest

import velocity
from support.mongodb import TIMEOUT, new_servers
from velocity import ConfigError, Schema


@pytest.mark.parametrize(
    "shard, most", [(False, 62), pytest.param(True, 61, marks=pytest.mark.slow)]
)
def test_one_index_too_many_leaves_the_collection_usable(db, other, shard, most):
    schema = Schema()
    for n in range(most):
        schema.add_field(f"f{n}", "int", indexed=True)
    things = db.create_collection("things", schema, shard=shard)
    with pytest.raises(ConfigError, match="at most 61 indexes, or 62"):
        things.create_index("f0.extra", unique=True)
    assert other["things"].put("a", {"f1": 1}) == things.put("b", {"f1": 1}) == 1
    assert len(things.indexes) == most and things.count({"f1": 1}) == 2


def test_a_database_name_that_differs_only_in_case(db, url):
    db.create_collection("things", shard=False)
    with (
        velocity.connect(url.replace("/test_", "/TEST_"), timeout=TIMEOUT) as similar,
        pytest.raises(ConfigError, match="must differ in more than case"),
    ):
        similar.create_collection("things")


@pytest.mark.slow
def test_a_server_that_forbids_scans():
    with new_servers("notablescan=true") as servers:
        [port] = servers.replica_set("rs")
        with (
            velocity.connect(f"mongodb://127.0.0.1:{port}/shop", timeout=TIMEOUT) as db,
            pytest.raises(ConfigError, match="notablescan must be off"),
        ):
            len(db.create_collection("things"))
