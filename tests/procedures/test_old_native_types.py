"""A real build of release 0.2.0 refuses native types, in each role. `make upgrade` runs this."""

import os
import subprocess
from contextlib import ExitStack

import pytest

import velocity
from support.cluster.clusters import Cluster, free_ports
from support.cluster.deployment import Deployment, retried
from support.migrating import TYPES, legacy_orders
from support.native_order import ORDER, PRICE, assert_orders, create_orders
from support.processes.programs import Program
from support.threads import run_threads
from support.waiting import DEADLINE, eventually
from velocity import BatchOperation, ConfigError, SchemaError

OLD = os.environ.get("VELOCITY_0_2_PYTHON")
pytestmark = [pytest.mark.slow, pytest.mark.skipif(not OLD, reason="run it with `make upgrade`")]

LEVELS = "local", "eventual", "quorum", "strong"
EVALUATE = """
import sys, velocity
assert not hasattr(velocity.Collection, "native_types")
for line in sys.stdin:
    try:
        print(repr(eval(line)), flush=True)
    except velocity.VelocityError as error:
        print(type(error).__name__, error, flush=True)
"""


@pytest.fixture
def old():
    """Evaluates an expression in a process of 0.2.0, and returns its value or error as text."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with Program([OLD, "-I", "-c", EVALUATE], **pipes) as process:

        def evaluate(expression):
            print(expression, file=process.stdin, flush=True)
            return process.stdout.readline().strip()

        yield evaluate


def files(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def test_it_opens_a_directory_only_until_the_first_native_collection(old, tmp_path):
    with velocity.open(tmp_path, native_types=True) as db:
        db.create_collection("users", native_types=False).put("a", {})
    assert old(f"velocity.open('{tmp_path}').close()") == "None"
    with velocity.open(tmp_path) as db:
        create_orders(db)
    before = files(tmp_path)
    for option in "", "read_only=True", "share=True":
        assert "newer" in old(f"velocity.open('{tmp_path}', {option})")
    after = files(tmp_path)
    assert all(after[path] == data for path, data in before.items() if path.name != "LOCK")


def test_its_read_only_handle_stops_at_the_first_native_collection(old, tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("users")
        assert old(f"list(db := velocity.open('{tmp_path}', read_only=True))") == "['users']"
        create_orders(db)
        db.flush()
        assert "newer" in old("db.refresh() or len(db['orders'])")


def test_it_restores_a_backup_only_without_native_collections(old, tmp_path):
    with velocity.open() as db:
        db.create_collection("users").put("a", {})
        db.backup(tmp_path / "before")
        create_orders(db)
        db.backup(tmp_path / "after")
    assert old(f"velocity.restore('{tmp_path}/before', '{tmp_path}/a')") == "1"
    assert "newer" in old(f"velocity.restore('{tmp_path}/after', '{tmp_path}/b')")
    assert not (tmp_path / "b").exists()


@pytest.mark.parametrize("role", ["client", "guest", *LEVELS])
def test_its_clients_use_only_the_other_collections(old, tmp_path, role):
    with ExitStack() as stack:
        if role in LEVELS:
            cluster = Cluster(tmp_path, 1, default_consistency=role, timeout=DEADLINE)
            db, place = stack.enter_context(cluster).nodes["n1"], cluster.addresses["n1"]
        elif role == "guest":
            db, place = stack.enter_context(velocity.open(tmp_path, share=True)), tmp_path
        else:
            db = stack.enter_context(velocity.open())
            [place] = stack.enter_context(velocity.serve(db, "127.0.0.1:0")).addresses
        create_orders(db)
        db.queue("jobs", native_types=True).put(ORDER)
        old(f"(db := velocity.from_url('velocity://{place}', timeout={DEADLINE}))")
        assert old("(users := db.create_collection('users')).put('a', {})") == "1"
        for call in (
            "db.get('orders', 'a')",
            "db['orders'].watch()",
            "db.create_collection('orders', if_not_exists=True)",
            "db.batch([velocity.BatchOperation('put', 'orders', 'a', {'price': '1'})])",
            "db.queue('jobs').claim()",
            "users.aggregate([{'$unionWith': 'orders'}])",
            f"db.backup('{tmp_path}/backup')",
        ):
            assert "Upgrade the client" in old(call), call
        assert old("len(users), db.config.read_only") == "(1, False)"
        if role != "eventual":
            db["users"].migrate_types({})
            assert old("users.put('b', {})").startswith("NotFoundError")
            eventually(lambda: "Upgrade the client" in old("db['users']"))
        assert old("db.close()") == "None"
        assert_orders(db["orders"])


def test_its_batch_that_waits_for_a_migration_fails(old, tmp_path):
    put = "velocity.BatchOperation('put', 'orders', 'z', {'net': str(n)})"

    def work(thread):
        if thread:
            assert "Error" in old(f"all(db.batch(({put},)) for n in range(100_000))")
        else:
            eventually(lambda: "z" in orders)
            orders.migrate_types(TYPES)

    with Cluster(tmp_path, 1, default_consistency="strong", timeout=DEADLINE) as cluster:
        orders = legacy_orders(db := cluster.nodes["n1"], 3000)
        old(f"(db := velocity.connect('{cluster.addresses['n1']}', timeout={DEADLINE}))")
        run_threads(work, 2)
        assert not db["orders"].count({"net": {"$type": "string"}})


@pytest.mark.parametrize("role", ["server", "owner"])
def test_a_client_sends_it_no_native_types(old, tmp_path, role):
    old(f"(db := velocity.open('{tmp_path}', share={role == 'owner'})).create_collection('users')")
    place = tmp_path
    if role == "server":
        place = old("(server := velocity.serve(db, '127.0.0.1:0')).addresses[0]").strip("'")
    url, put = f"velocity://{place}?timeout={DEADLINE}", BatchOperation("put", "users", "a", ORDER)
    with velocity.from_url(url, native_types=True) as db:
        for create in db.create_collection, db.queue, lambda _: db["users"].migrate_types({}):
            with pytest.raises(ConfigError, match="Upgrade the server"):
                create("orders")
        assert not db.create_collection("users", if_not_exists=True).native_types
        with pytest.raises(SchemaError, match="Decimal"):
            db.batch([put])
        with velocity.open() as source, pytest.raises(ConfigError, match="Upgrade the target"):
            create_orders(source)
            velocity.copy(source, db)
    with velocity.from_url(url, default=str) as db:
        db.batch([BatchOperation("put", "users", "a", {"price": PRICE})])
    assert old("list(db), db['users']['a']['price'], db.close()") == "(['users'], '19.90', None)"


def test_a_cluster_has_native_types_only_without_its_nodes(old, tmp_path):
    def is_upgraded():
        try:
            return db.create_collection("probe", native_types=True) is not None
        except ConfigError:
            return False

    with Deployment(tmp_path) as nodes:
        nodes.start("n1", "n2")
        nodes.start("n3", program=(OLD, "-m", "velocity"))
        nodes.wait_for_voters(3)
        with nodes.connect("n1") as db:
            for level in LEVELS:
                with pytest.raises(ConfigError, match="all nodes must run"):
                    create_orders(db, level, consistency=level)
            retried(lambda: db.create_collection("users", consistency="strong"))
            for collection in db["users"], db.create_collection("own", consistency="local"):
                with pytest.raises(ConfigError, match="all nodes must run"):
                    collection.migrate_types({})
            with pytest.raises(SchemaError, match="Decimal"):
                db.batch([BatchOperation("put", "users", "a", ORDER)])
            nodes.stop("n3")
            nodes.start("n3")
            eventually(is_upgraded)
            for level in LEVELS:
                assert_orders(create_orders(db, level, consistency=level))
        listen, join = f"127.0.0.1:{free_ports(1)[0]}", nodes.addresses["n1"]
        cluster = {"node_id": "n4", "listen": listen, "join": join}
        assert "version" in old(f"velocity.open('{tmp_path}/n4', cluster={cluster})")
        assert len(nodes.members()) == 3
        nodes.wait_until_replicas_agree()
