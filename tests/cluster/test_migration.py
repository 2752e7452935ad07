"""All replicas reach the same state through a migration, wherever one of them is interrupted."""

import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from decimal import Decimal

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.followers import Follower, call, create
from support.crash.files import image
from support.migrating import TYPES, is_migrated, legacy_orders
from support.threads import run_threads
from support.waiting import DEADLINE
from velocity.py.cluster.state.replica import Failure

pytestmark = pytest.mark.slow


def migration(stages, token, types=TYPES, on=("jobs", 2)):
    return [call("_migrate", each, token, list(on), types, on=None) for each in stages.split()]


JOBS = {"on": ("jobs", 2)}
LOG = [
    (0, [
        create("jobs"), create("flag"), call("create_index", "net", True, **JOBS),
        call("put_many", [(f"a{n}", {"net": f"{n}.0"}) for n in range(40)], **JOBS),
        call("put", "brief", {"net": "-1"}, ttl=50, **JOBS),
        call("put", "duplicate", {"net": "1"}, **JOBS),
    ]),
    (1, [*migration("begin step end", "fails"), call("delete", "duplicate", **JOBS)]),
    (2, [*migration("begin", "abandoned"), *migration("begin step", "ok"), create("between")]),
    (3, [call("delete", "a1", **JOBS), call("put", "b", {"net": "1"}, **JOBS)]),
    (3, [call("delete", "a2", **JOBS), call("put", "a2", {"net": "2.5"}, **JOBS)]),
    (4, migration("step", "ok")),
    (55, [
        *migration("swap end", "ok"), call("put", "late", {}, **JOBS),
        *migration("swap", "flag", {}, ("flag", 3)), call("put", "late", {}, on=("flag", 3)),
    ]),
    (70, [create("next")]),
]  # fmt: skip
# A replica is copied whenever one of these functions begins or ends.
STEPS = {"slices", "with_history_start", "create_copy", "swap", "_execute_call", "drop_abandoned"}


def test_a_crash_or_a_snapshot_at_each_step(tmp_path):
    images = []

    def step(frame, event, _):
        if event in ("call", "return") and frame.f_code.co_name in STEPS:
            images.append(image(one.path, tmp_path / f"image{len(images)}"))
            one.replica.db.backup(images[-1].with_suffix(".backup"))

    def apply(_):
        sys.setprofile(step)
        one.apply(LOG[:-1], 3)

    with closing(Follower(tmp_path / "one")) as one:
        one.apply(LOG[:1], 3)
        run_threads(apply, 1)
        expected = one.apply(LOG, 3)[len(LOG) + 1]
        jobs = one.replica.db["jobs"]
        assert len(jobs) == 40 and [each.id for each in jobs.find({"net": 1})] == ["b"]
        errors = [type(each.error) for each in one.replies if type(each) is Failure]
        assert errors == [velocity.UniqueError, velocity.NotFoundError, velocity.NotFoundError]
    assert len(images) > 20
    for path in images:
        with closing(Follower(path)) as other:
            assert other.apply(LOG, 3)[len(LOG) + 1] == expected
            assert not other.replica.engine.list_collections(copies=True)
            other.replica.install(str(path.with_suffix(".backup")))
            assert other.apply(LOG, 3)[len(LOG) + 1] == expected


def test_a_restarted_node_copies_only_what_has_changed(tmp_path):
    documents = [(f"a{n}", {"net": f"{n}.0"}) for n in range(2000)]
    log = [
        (0, [create("jobs"), call("put_many", documents, **JOBS)]),
        (1, migration("begin" + " step" * 10, "ok")),
        (2, [call("put", "a7", {"net": "-7"}, **JOBS), *migration("swap", "ok")]),
    ]
    with closing(Follower(tmp_path / "one")) as one:
        one.apply(log[:-1], 3)
    with closing(Follower(tmp_path / "one")) as one:
        one.apply(log, 3)
        assert one.replica.engine.stats()["writes"] < 50
        assert len(jobs := one.replica.db["jobs"]) == 2000 and jobs["a7"]["net"] == -7


@pytest.mark.parametrize("types", [TYPES, {}], ids=["copy", "flag"])
def test_every_node_and_client_sees_the_migration(tmp_path, types):
    with (
        Cluster(tmp_path, 3, timeout=DEADLINE, default_consistency="strong") as cluster,
        velocity.connect(cluster.addresses["n2"], timeout=DEADLINE) as client,
    ):
        legacy_orders(client)
        everyone = [client, *cluster.nodes.values()]
        handles = [db["orders"] for db in everyone]
        client["orders"].migrate_types(types).update("o00001", {"tax": Decimal("0.19")})
        for db, old in zip(everyone, handles):
            with pytest.raises(velocity.NotFoundError):
                old.put("z", {"net": "1"})
            assert is_migrated(db, types)
        with pytest.raises(velocity.ConsistencyError, match="eventual"):
            client._create_legacy("loose", consistency="eventual").migrate_types(types)
        assert client._create_legacy("own", consistency="local").migrate_types(types).native_types
        cluster.agree()


def test_reads_and_other_collections_go_on_between_the_steps(tmp_path):
    with Cluster(tmp_path, 2, timeout=DEADLINE, default_consistency="strong") as cluster:
        one, other = cluster.nodes.values()
        orders, steps = legacy_orders(one, 3000), []
        one.create_collection("other")

        def after_step(frame, event, _):
            if event == "return" and frame.f_locals.get("stage") == "step":
                steps.append(other["other"].add({}))
                assert not is_migrated(other, count=3000)
                other.backup(tmp_path / "backup")

        def migrate(_):
            sys.setprofile(after_step)
            orders.migrate_types(TYPES)

        run_threads(migrate, 1)
        assert len(other["other"]) == len(steps)  # unlike `db[name]`, a read awaits the swap
        assert len(steps) > 2 and is_migrated(other, count=3000)
        assert velocity.restore(tmp_path / "backup", tmp_path / "restored") == 3000 + len(steps)
        cluster.agree()


@pytest.fixture
def cluster(tmp_path):
    """Only n1 and n2 are running, and n3 has missed the migration of a quorum collection."""
    with Cluster(tmp_path, 3, timeout=DEADLINE, default_consistency="quorum") as made:
        orders = legacy_orders(made.nodes["n1"])
        made.agree()
        made.stop("n3")
        orders.migrate_types(TYPES)
        made.agree()
        yield made


def restart_patiently(cluster, name):
    """Start a node that begins no election, and does not give up waiting for a leader."""
    config = cluster.config(name)
    config = replace(config, cluster=replace(config.cluster, election_timeout=60))
    cluster.nodes[name] = velocity.VelocityDB(config)
    return cluster.nodes[name]


def test_a_lookup_after_a_restart_waits_for_a_leader(cluster):
    for name in ("n1", "n2"):
        cluster.stop(name)
    late = restart_patiently(cluster, "n3")
    with (
        velocity.connect(cluster.addresses["n3"], timeout=DEADLINE) as client,
        ThreadPoolExecutor() as pool,
    ):
        lookups = [pool.submit(db.collection, "orders") for db in (late, client)]
        for name in ("n1", "n2"):
            cluster.start(name)
        for each in lookups:
            assert each.result(DEADLINE)["o00007"]["net"] == Decimal("7.50")


def test_a_restarted_node_without_a_leader_serves_stale_reads(cluster):
    for name in ("n1", "n2"):
        cluster.stop(name)
    late = cluster.start("n3")
    assert late["orders"].get("o00007", consistency="local")["net"] == "7.50"
    cluster.start("n1")
    cluster.agree()
    assert is_migrated(late)


def test_a_quorum_read_on_a_node_that_lacks_the_migration_does_not_report_a_drop(cluster):
    """A migration keeps the stamps of the documents, so a majority agrees on them."""
    with velocity.connect(*map(cluster.addresses.get, ("n1", "n3")), timeout=5) as client:
        orders = client["orders"]
        for name in ("n1", "n2"):
            cluster.stop(name)
        for name in ("n2", "n3"):
            restart_patiently(cluster, name)
        with pytest.raises(velocity.UnavailableError):
            orders.get("o00007")
