"""Index builds, schema changes and expiry on real nodes, beside other writes and failures."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

import velocity
from support.cluster.deployment import Deployment, retried
from support.threads import run_threads
from support.waiting import DEADLINE, attempts, eventually

pytestmark = pytest.mark.slow

COUNT = 40_000
UNINDEXABLE = "x" * 5000
SCHEMA = velocity.Schema("users").add_field("n", "int", indexed=True)
SCHEMA.add_field("plan", "string", default="free")


@pytest.fixture
def nodes(tmp_path):
    with Deployment(tmp_path) as deployment:
        for flags in deployment.flags.values():
            flags += ["--election-timeout", "2"]
        deployment.start()
        yield deployment


def filled(db, level="strong", count=COUNT, **options):
    retried(lambda: db.create_collection("typed", if_not_exists=True))
    users = db.create_collection("users", consistency=level)  # the cluster is upgraded by now
    for start in range(0, count, 10_000):
        users.put_many({f"u{n}": {"n": n} for n in range(start, start + 10_000)}, **options)
    return users


def on_every_node(nodes, condition):
    for name in nodes.processes:
        with nodes.connect(name) as db:
            eventually(lambda db=db: retried(lambda: condition(db["users"])))


@pytest.mark.parametrize("level", ["strong", "eventual"])
def test_a_collection_is_written_while_its_index_is_built_and_its_schema_changes(nodes, level):
    with nodes.connect("n1") as db, nodes.connect("n2") as other, ThreadPoolExecutor(1) as pool:
        users, written = filled(db, level), []
        eventually(lambda: len(other["users"]) == COUNT)

        def change():
            users.create_index("n", unique=level == "strong", name="numbers")
            users.evolve(SCHEMA)

        changing = pool.submit(change)
        for _ in attempts("the change of the collection"):
            if changing.done():
                break
            written.append(COUNT + len(written))
            other["users"].put(f"u{written[-1]}", {"n": written[-1]})
        changing.result(DEADLINE)
        total = COUNT + len(written)
        assert len(written) > 5
        on_every_node(nodes, lambda it: [each.entries for each in it.indexes] == [total] * 2)
        on_every_node(nodes, lambda it: it.count({"plan": "free", "n": {"$lt": COUNT}}) == COUNT)
        assert level == "eventual" or users.count({"plan": "free"}) == total
    nodes.wait_until_replicas_agree()


def test_a_rejected_change_leaves_nothing(nodes):
    with nodes.connect() as db:
        users = filled(db)
        users.put_many({"twin": {"n": 7}, "text": {"n": "seven"}})
        with pytest.raises(velocity.UniqueError, match="twin"):
            users.create_index("n", unique=True)
        with pytest.raises(velocity.SchemaError, match="text"):
            users.evolve(SCHEMA)
        users.put("another", {"n": "eight"})
        assert not users.indexes and users.schema is None
        users.delete_many(["twin", "text", "another"])
        users.create_index("n", unique=True)
        with pytest.raises(velocity.UniqueError):
            users.put("twin", {"n": 7})
        with pytest.raises(velocity.SchemaError, match="different definition"):
            users.create_index("absent", unique=True, name="n_1")
    nodes.wait_until_replicas_agree()


def indexes_building(db):
    db["users"].get("u1")  # the node has applied the earlier entries
    return db.stats().extra["indexes_building"]


def test_a_failed_build_ends_on_the_nodes_that_have_not_met_its_cause(nodes):
    caller, other = nodes.followers()
    with nodes.connect(other) as db, nodes.connect(caller) as own:
        users = filled(db)
        users.put_many({f"long{n}": {"n": UNINDEXABLE} for n in range(20)})
        db.cluster.resync(caller)  # which gives its documents another order
        with pytest.raises(velocity.SchemaError, match="long"):
            own["users"].create_index("n")
        assert indexes_building(db) == 0


def test_a_build_does_not_fail_for_a_document_that_ended_an_abandoned_one(nodes):
    failing, other = nodes.followers()

    def build():
        with nodes.connect(failing, timeout=2) as own, suppress(velocity.UnavailableError):
            own["users"].create_index("n")

    with nodes.connect(other) as db, ThreadPoolExecutor(1) as pool:
        users = filled(db, count=3 * COUNT)
        pool.submit(build)
        eventually(lambda: indexes_building(db) or users.indexes)
        nodes.kill(failing)
        with suppress(velocity.SchemaError):  # the build may have finished
            users.put("long", {"n": UNINDEXABLE})
        users.delete("long")
        users.create_index("n")
        assert users.indexes[0].entries == 3 * COUNT


def test_programs_that_start_together_make_the_same_changes(nodes):
    def start(number):
        with nodes.connect(f"n{number % 3 + 1}") as db:
            db["users"].create_index("n", name="numbers")
            db["users"].evolve(SCHEMA)
            assert db["users"].count({"plan": "free"}) == COUNT

    with nodes.connect() as db:
        users = filled(db)
        run_threads(start, 4)
        assert users["u1"].version == 2
    nodes.wait_until_replicas_agree()


def test_the_leader_completes_the_fill_of_a_node_that_has_failed(nodes):
    failing, reading = nodes.followers()

    def evolve():
        with nodes.connect(failing, timeout=2) as own, suppress(velocity.UnavailableError):
            own["users"].evolve(SCHEMA)

    with nodes.connect(reading) as db, ThreadPoolExecutor(1) as pool:
        users = filled(db, count=2 * COUNT)
        with users.watch() as changes:
            pool.submit(evolve)
            assert changes.next(DEADLINE).document["plan"] == "free"
            nodes.kill(failing)
        eventually(lambda: users.count({"plan": "free"}) == 2 * COUNT, every=0.5)
    nodes.start(failing)
    nodes.wait_until_replicas_agree()


def test_documents_that_expire_together_are_removed_on_every_node(nodes):
    with nodes.connect() as db:
        users = filled(db, count=0)
        users.create_index("n")
        users.put_many({f"u{n}": {"n": n} for n in range(COUNT)}, ttl=1)
        on_every_node(nodes, lambda it: it.indexes[0].entries == 0)
    nodes.wait_until_replicas_agree()
