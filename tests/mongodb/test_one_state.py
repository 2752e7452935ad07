"""Each reading call sees one committed state, and so do all reads of `db.snapshot()`."""

import gc
import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial

import pytest

import velocity
import velocity.aio
from support.mongodb import TIMEOUT, new_database, new_servers
from support.mongodb_traffic import exchanged
from support.waiting import eventually, run_async
from velocity.py.api.methods import METHODS, Access, Target
from velocity.py.mongodb.client.commands import Commands

SIZE = 1100  # more than one command or reply holds
IDS = [f"{n:04}" for n in range(SIZE)]
MARKED = [*IDS[:8], *IDS[-8:]]  # on both shards, and at both ends
IN_CLIENT = {"$set": {"round": {"$pow": ["$round", 1]}}}
JOIN = {"$lookup": {"from": "right", "localField": "_id", "foreignField": "_id", "as": "joined"}}


def rounds(documents):
    return [each["round"] for each in documents if each.get("round") is not None]


def joined(rows):
    rows = list(rows)
    return rounds(rows) + rounds(each for row in rows for each in row["joined"])


def exported(left, **options):
    left.export_file("left.jsonl", id_field="id", **options)
    with open("left.jsonl") as file:
        return rounds(map(json.loads, file))


# Each returns the rounds of the marked documents.
READS = {
    "get_many": lambda c: rounds(c.get_many(IDS)),
    "find": lambda c: rounds(c.find()),
    "find by ids": lambda c: rounds(c.find({"_id": {"$gte": ""}})),
    "find sorted in the client": lambda c: rounds(c.find(sort="key", limit=SIZE)),
    "cursor": lambda c: rounds(c.cursor()),
    "indexed cursor": lambda c: rounds(c.cursor({"n": {"$gte": 0}}, sort="n")),
    "cursor sorted in the client": lambda c: rounds(c.cursor(sort="key")),
    "distinct": lambda c: [each["round"] for each in c.distinct("mark")],
    "pipeline": lambda c: rounds(c.aggregate([{"$unset": "n"}])),
    "empty pipeline": lambda c: rounds(c.aggregate([])),
    "join": lambda c: joined(c.aggregate([JOIN])),
    "join in the client": lambda c: joined(c.aggregate([IN_CLIENT, JOIN])),
    "union": lambda c: rounds(c.aggregate([{"$unionWith": "right"}])),
    "aggregate_cursor": lambda c: joined(c.aggregate_cursor([IN_CLIENT, JOIN], batch_size=500)),
    "to_arrow": lambda c: rounds(c.to_arrow(["round"]).to_pylist()),
    "to_pandas": lambda c: c.to_pandas(["round"])["round"].dropna().tolist(),
    "export": exported,
    "filtered export": lambda c: exported(c, filter={"n": {"$gte": 0}}),
}
SNAPSHOT_READS = READS | {
    "get": lambda c: rounds(map(c.get, MARKED)),
    "find_one": lambda c: rounds(c.find_one({"_id": id}) for id in MARKED),
    "scan": lambda c: rounds(c.scan()),
    "sample": lambda c: rounds(c.aggregate([{"$sample": {"size": SIZE}}])),
}


def fill(db, level="local"):
    left, right = (db.create_collection(name, consistency=level) for name in ("left", "right"))
    left.create_index("n")
    left.put_many((id, {"n": n, "key": {"n": n}}) for n, id in enumerate(IDS))
    right.put_many((id, {}) for id in MARKED)
    advance(db)


def advance(db):
    """Give the marked documents of both collections the next round in one batch, and return it."""
    round = db["left"][MARKED[0]].get("round", 0) + 1
    db.batch(
        velocity.BatchOperation(
            "update", name, id=id, fields={"round": round, "mark": {"id": id, "round": round}}
        )
        for name in ("left", "right")
        for id in MARKED
    )
    return round


def is_round(found, round):
    return len(found) in (len(MARKED), 2 * len(MARKED)) and set(found) == {round}


@contextmanager
def before_each_read(action):
    """Call `action` before each command that reads documents or a time. Yield its results."""
    started, results, busy = Commands.started, [], []

    def interrupted(self, event):
        names = ("ping",) if event.database_name == "admin" else ("find", "aggregate", "getMore")
        is_read = event.command_name in names and event.command.get("find") != "velocity.catalog"
        if is_read and not busy:
            busy.append(True)
            with ThreadPoolExecutor(1) as pool:  # outside the context of the running call
                results.append(pool.submit(action).result(TIMEOUT))
            busy.clear()
        started(self, event)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Commands, "started", interrupted)
        yield results


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture(scope="module", params=["sharded", "replica set", "strong"])
def db(request, replica_set):
    address = None if request.param == "sharded" else replica_set
    with new_database(address) as url, velocity.connect(url, timeout=TIMEOUT) as db:
        fill(db, "strong" if request.param == "strong" else "local")
        yield db


@pytest.fixture
def items(db):
    items = db.create_collection("items")
    items.put_many((id, {"n": 1}) for id in MARKED)
    yield items
    for name in set(db.list_collections()) - {"left", "right"}:
        db.drop_collection(name)


@pytest.mark.parametrize("name", READS)
def test_a_call_reads_the_state_of_its_first_command(db, name):
    with before_each_read(lambda: advance(db)) as written:
        found = READS[name](db["left"])
    # MongoDB does not compare objects, and a rejected command selects no time.
    rejected = int(name == "distinct" and not db._backend.connection.is_sharded)
    assert len(written) > rejected + 1 and is_round(found, written[rejected])


def test_a_count_reads_the_state_of_its_first_command(items):
    with before_each_read(lambda: items.add({})) as added:
        assert len(items) == len(MARKED) + 1
    assert len(added) > 1


@pytest.mark.parametrize("stage", ["$out", "$merge"])
def test_an_output_stage_reads_one_state_and_writes_to_the_present(db, items, stage):
    def write():
        if len(written) < 2:
            items.update(MARKED[0], {"$inc": {"n": 1}})
        return advance(db)

    with before_each_read(write) as written:
        db["left"].aggregate([IN_CLIENT, JOIN, {"$match": {"round": {"$gt": 0}}}, {stage: "items"}])
    assert is_round(joined(items.scan()), written[0])


def test_a_scan_stays_live(db):
    with before_each_read(lambda: advance(db)):
        assert len(set(rounds(db["left"].scan()))) > 1


def test_the_commands_of_small_reads(db):
    left, few = db["left"], {"_id": {"$in": MARKED}}
    visit = ["count"] * db._backend.connection.is_sharded
    pipeline = [*visit, *["ping", "aggregate"] * len(visit), "aggregate"]
    for read, names in (
        (lambda: left.get_many(MARKED), [*visit, "find"]),
        (lambda: left.find({"n": 1}), ["find"]),
        (lambda: left.find(few), [*visit, "find"]),
        (lambda: list(left.cursor(few)), [*visit, "find"]),
        (lambda: left.count(few), pipeline),
        (lambda: left.distinct("n", few), pipeline),
        (lambda: left.aggregate([{"$match": few}, JOIN]), visit + pipeline),
    ):
        eventually(partial(sends, read, names))  # it polls while other tests commit


def sends(read, names):
    with exchanged() as seen:
        read()
    return seen.names == names and seen.concerns - {None, "local"} == {"snapshot"}


def test_reads_that_are_validated_take_no_snapshot(db, items):
    """An idle shard would delay it."""
    with db.transaction() as tx, exchanged() as seen:
        assert all(tx.get_many("items", MARKED))
        assert tx.count("items") == len(tx.find("items", {"_id": {"$in": MARKED}}))
    assert seen.concerns == {"majority"}


@pytest.mark.parametrize("name", SNAPSHOT_READS)
def test_a_snapshot_keeps_its_state_until_it_is_closed(db, name):
    round = advance(db)
    with db.snapshot() as snapshot:
        advance(db)
        left = snapshot["left"]
        assert is_round(SNAPSHOT_READS[name](left), round)
    with pytest.raises(velocity.DatabaseClosedError):
        SNAPSHOT_READS[name](left)


def test_threads_share_snapshots_of_several_ages(db):
    ages = [(advance(db), db.snapshot()) for _ in range(3)]
    with ThreadPoolExecutor(6) as pool:
        reads = [(n, pool.submit(READS["join"], each["left"])) for n, each in 2 * ages]
        advance(db)
        assert all(is_round(read.result(TIMEOUT), n) for n, read in reads)


def test_a_snapshot_has_the_collections_and_definitions_of_its_time(db, items):
    with db.snapshot() as snapshot:
        db.create_collection("later").put(MARKED[0], {})
        items.delete_many(MARKED[:5])
        items.put("new", {"n": 1})
        items.create_index("n")
        old = snapshot["items"]
        assert snapshot.list_collections() == ["items", "left", "right"]
        with pytest.raises(velocity.NotFoundError):
            snapshot["later"]
        assert old.indexes == [] and list(old) == MARKED and "new" not in old and MARKED[0] in old
        assert len(old) == old.count({"n": 1}) == old.find(limit=1).total == len(MARKED)
        assert old.explain({"n": 1})["returned"] == len(MARKED)
        assert len(old.aggregate([{"$unionWith": "later"}])) == len(MARKED)


def test_a_later_index_does_not_change_the_order_of_a_snapshot(db, items):
    items.create_index("n")
    items.put_many((id, {"o": {"x": n}}) for n, id in enumerate(IDS[:150]))
    items.put("list", {"o": [{"x": 500}, {}]})
    wanted = [each.id for each in items.find(sort="o.x", offset=120, limit=5)]
    with db.snapshot() as snapshot:
        items.delete("list")
        items.create_index("o.x")
        assert [d.id for d in snapshot["items"].find(sort="o.x", offset=120, limit=5)] == wanted


def test_a_cursor_keeps_its_state_while_indexes_change(db):
    left, round = db["left"], advance(db)
    cursor = left.cursor({"n": {"$gte": 0}}, sort="n", batch_size=20)
    advance(db)
    left.drop_index(left.indexes[0].name)
    left.create_index("n")
    assert is_round(rounds(cursor), round)


@pytest.mark.slow
def test_expiry_uses_the_opening_time(db, items):
    def opened():
        items.put("brief", {"n": 2}, ttl=1)
        snapshot = db.snapshot()
        return "brief" in items and [snapshot["items"]]

    [old] = eventually(opened)
    eventually(lambda: "brief" not in items)
    join = {"$lookup": JOIN["$lookup"] | {"from": "items"}}
    assert "brief" in old and old.get("brief") and old.find_one({"n": 2})
    assert len(old) == len(list(old)) == len(list(old.cursor())) == len(MARKED) + 1
    assert old.aggregate([{"$match": {"n": 2}}, join])[0]["joined"]
    assert "brief" not in db.snapshot()["items"]


def test_a_snapshot_rejects_writes(db, items):
    old, id = db.snapshot()["items"], MARKED[0]
    arguments = {
        "add": [{}], "add_many": [[{}]], "insert_many": [{"a": {}}], "put_many": [{"a": {}}],
        "delete": [id], "delete_many": [[id]], "__delitem__": [id], "popitem": [], "clear": [],
        "find_one_and_update": [{}, {"n": 2}], "update_where": [{}, {"n": 2}],
        "find_one_and_delete": [{}], "delete_where": [{}], "import_file": ["a.json"],
        "put_arrow": [None], "evolve": [None], "migrate_types": [{}], "create_index": ["n"],
        "drop_index": ["n"],
    }  # fmt: skip
    for name, method in METHODS.items():
        is_public = method.target is Target.COLLECTION and not method.internal
        if is_public and method.access is Access.WRITE:
            with pytest.raises(velocity.ReadOnlyError):
                method.invoke(old, *arguments.get(name, [id, {"n": 2}]))
    for write in (
        lambda: old.update("a", {"n": 2}, upsert=True),
        lambda: old.delete_where({}, batch_size=2),
        lambda: old.aggregate([{"$out": "copy"}]),
        lambda: old.aggregate([{"$merge": "items"}]),
    ):
        with pytest.raises(velocity.ReadOnlyError):
            write()
    for read in (old.watch, lambda: old.search("a")):
        with pytest.raises(velocity.QueryError, match="a snapshot does not support"):
            read()
    assert [each.version for each in items.scan()] == [1] * len(MARKED)


REMOVALS = {
    "drop": lambda db: (db.drop_collection("items"), db.create_collection("items")),
    "rename": lambda db: db.rename_collection("items", "renamed"),
    "migrate": lambda db: db["items"].migrate_types({"n": "decimal"}),
}


@pytest.mark.parametrize("removal", REMOVALS)
def test_a_removed_collection_is_lost_alone(db, items, removal):
    round, snapshot = advance(db), db.snapshot()
    old = snapshot["items"]
    with before_each_read(lambda: done or REMOVALS[removal](db)) as done:
        with pytest.raises(velocity.HistoryLostError, match="'items' was dropped, renamed"):
            old.find()
    join = {"$lookup": JOIN["$lookup"] | {"from": "items"}}
    for read in (
        *SNAPSHOT_READS.values(),
        len,
        lambda _: snapshot["left"].aggregate([join]),
        lambda _: snapshot["left"].aggregate([IN_CLIENT, join]),
    ):
        with pytest.raises(velocity.HistoryLostError):
            read(old)
    assert is_round(rounds(snapshot["right"].scan()), round)


def test_closing_and_counting(url):
    with velocity.connect(url, timeout=TIMEOUT) as db:
        assert db.capabilities.snapshots and db.snapshot().list_collections() == []
        fill(db)
        first, view, last = db.snapshot(), db.snapshot()["left"], db.snapshot()
        gc.collect()
        assert db.stats().extra["snapshots"] == 3 and len(view) == SIZE
        left, sort = first["left"], {"$sort": {"n": 1}}
        begun = [left.scan(), left.cursor(), left.aggregate_cursor([{"$unset": "key"}, sort])]
        assert all(map(next, begun))
        first.close()
        first.close()
        for each in begun:
            with pytest.raises(velocity.DatabaseClosedError):
                list(each)
        del view
        gc.collect()
        assert first.closed and not last.closed and db.stats().extra["snapshots"] == 1
    assert last.closed
    with pytest.raises(velocity.DatabaseClosedError):
        last.list_collections()


@dataclass
class Item:
    n: int


def test_asyncio_and_typed_handles(url):
    async def main():
        async with await velocity.aio.connect(url, timeout=TIMEOUT) as db:
            items = await db.create_collection("items")
            await items.put("a", {"n": 1})
            async with db.snapshot() as snapshot:
                await items.put("a", {"n": 2})
                assert (await snapshot["items"].get("a"))["n"] == 1

    run_async(main())
    with velocity.connect(url, timeout=TIMEOUT) as db, db.snapshot() as snapshot:
        db["items"].delete("a")
        assert list(snapshot.collection("items", Item).find()) == [Item(2)]


@pytest.fixture(scope="module", params=["sharded", "replica set"])
def own(request):
    """A database on servers of its own, and the `admin` databases of those with its documents."""
    with new_servers("enableTestCommands=1") as servers:
        if request.param == "sharded":
            address, ports = servers.sharded_cluster(), servers.shards.values()
        else:
            ports = servers.replica_set("rs")
            address = f"127.0.0.1:{ports[0]}"
        clients = list(map(servers.client, ports))
        with velocity.connect(f"mongodb://{address}/shop", timeout=TIMEOUT) as db:
            fill(db)
            yield db, [each.admin for each in clients]
        for each in clients:
            each.close()


def discard_history(db, admins):
    def is_lost(id):
        try:
            return not probe[id]
        except velocity.HistoryLostError:
            return True

    probe = db.snapshot()["left"]
    for each in admins:
        each.command("setParameter", minSnapshotHistoryWindowInSeconds=1)
    eventually(lambda: advance(db) and all(map(is_lost, MARKED)), every=0.2)
    for each in admins:
        each.command("setParameter", minSnapshotHistoryWindowInSeconds=300)


@pytest.mark.slow
def test_after_the_history_window_snapshots_and_cursors_raise(own):
    db, _ = own
    nested = {"from": "right", "let": {"n": "$n"}, "as": "joined"}
    nested["pipeline"] = [{"$sample": {"size": 1}}, {"$set": {"n": "$$n"}}]

    def cursors(left):
        plain = [left.cursor(sort=sort, batch_size=20) for sort in (None, "n", "key")]
        pipelines = [], [IN_CLIENT, JOIN], [{"$lookup": nested}]
        return plain + [left.aggregate_cursor(each, batch_size=20) for each in pipelines]

    old = db.snapshot()["left"]
    opened = cursors(old) + cursors(db["left"])
    with before_each_read(lambda: len(sent) == 1 and discard_history(*own)) as sent:
        with pytest.raises(velocity.HistoryLostError):
            old.find(sort="n")
    for cursor in opened:
        with pytest.raises(velocity.HistoryLostError):
            list(cursor)
    for read in (*SNAPSHOT_READS.values(), len):
        with pytest.raises(velocity.HistoryLostError, match="minSnapshotHistoryWindowInSeconds"):
            read(old)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["get_many", "join in the client", "to_arrow", "export"])
def test_a_call_that_outlasts_the_history_window_raises(own, name):
    with before_each_read(lambda: len(sent) == 1 and discard_history(*own)) as sent:
        with pytest.raises(velocity.HistoryLostError):
            READS[name](own[0]["left"])


COMMITTING = {
    "pipeline": lambda db: db["left"].aggregate([{"$match": {"n": SIZE - 1}}, {"$unset": "n"}])[0],
    "count": lambda db: db["left"].count({"late": True}) and db["left"].get_many(IDS[-2:])[-1],
    "cursor": lambda db: list(db["left"].cursor(batch_size=20))[-1],
    "snapshot": lambda db: list(db.snapshot()["left"].cursor(batch_size=20))[-1],
}


@pytest.mark.slow
@pytest.mark.parametrize("own", ["sharded"], indirect=True)
@pytest.mark.parametrize("name", COMMITTING)
def test_a_read_waits_for_a_commit_that_the_shards_have_not_applied(own, name, monkeypatch):
    (db, admins), started, polls = own, Commands.started, []

    def hang(mode):
        for each in admins:
            each.command("configureFailPoint", "hangBeforeSendingCommit", mode=mode)

    def is_decided():
        decided = {"twoPhaseCommitCoordinator.state": {"$regex": "^waitingForDecisionAck"}}
        stages = [{"$currentOp": {"allUsers": True, "idleSessions": True}}, {"$match": decided}]
        return list(db._backend.connection.client.admin.aggregate(stages))

    def release_at_the_second_poll(self, event):
        if event.command.get("aggregate") == 1:
            polls.append(event)
            if len(polls) == 2:
                hang("off")
        started(self, event)

    mark = partial(db["left"].update_where, {"_id": {"$in": IDS[-30:]}})
    mark({"late": False})
    eventually(lambda: not is_decided())
    with ThreadPoolExecutor(1) as pool:
        hang("alwaysOn")
        try:
            write = pool.submit(mark, {"late": True})
            eventually(is_decided)
            monkeypatch.setattr(Commands, "started", release_at_the_second_poll)
            last = COMMITTING[name](db)
        finally:
            hang("off")
    assert write.result(TIMEOUT) == 30 and last and last["late"]


@pytest.mark.slow
def test_a_server_without_snapshot_reads(own):
    db, admins = own
    data = {"failCommands": ["find"], "failInternalCommands": True, "errorCode": 72}
    data["namespace"] = "shop.velocity.catalog"
    for each in admins:
        each.command("configureFailPoint", "failCommand", mode="alwaysOn", data=data)
    try:
        with pytest.raises(velocity.ConfigError, match="does not support snapshot reads"):
            db.snapshot()
    finally:
        for each in admins:
            each.command("configureFailPoint", "failCommand", mode="off")


@pytest.fixture(scope="module")
def routers():
    """Two clients of a database, each with its own router."""
    with new_servers() as servers:
        first = servers.sharded_cluster()
        config = servers.processes[int(first.partition(":")[2])].args[-1]
        servers.client(second := servers.start("mongos", "--configdb", config)).close()
        with (
            velocity.connect(f"mongodb://{first}/shop", timeout=TIMEOUT) as writer,
            velocity.connect(f"mongodb://127.0.0.1:{second}/shop", timeout=TIMEOUT) as reader,
        ):
            yield writer, reader


@pytest.mark.slow
def test_a_snapshot_separates_the_writes_through_another_router(routers):
    writer, reader = routers
    items = writer.create_collection("items")
    for n, id in enumerate(MARKED):
        items.put(id, {})
        with reader.snapshot() as snapshot:
            items.put(f"later{n}", {})
            assert id in snapshot["items"] and len(snapshot["items"]) == 2 * n + 1


@pytest.mark.slow
@pytest.mark.parametrize(("level", "shard"), [("local", True), ("strong", True), ("local", False)])
def test_reads_include_the_writes_through_another_router(routers, level, shard):
    writer, reader = routers
    for name in writer.list_collections():
        writer.drop_collection(name)
    left, right = (
        writer.create_collection(name, consistency=level, shard=shard) for name in ("left", "right")
    )
    left.put_many((id, {"n": 1, "key": {"n": 1}}) for id in MARKED)
    few = {"_id": {"$in": MARKED}}
    reads = READS | {
        "get_many": lambda c: rounds(filter(None, c.get_many(IDS))),
        "short get_many": lambda c: rounds(c.get_many(MARKED)),
        "short find": lambda c: rounds(c.find(few)),
        "short cursor": lambda c: rounds(c.cursor(few)),
    }
    eventually(lambda: reader["left"]._number == left._number)
    view, stale = reader["left"], set()
    for round, (name, read) in enumerate(3 * list(reads.items())):
        id, target = MARKED[round % len(MARKED)], right if name in ("join", "union") else left
        target.put(id, {"n": 1, "key": {"n": 1}, "round": round, "mark": {"round": round}})
        if round not in read(view):
            stale.add(name)
    for n in range(1, 5):
        left.add({})
        if len(view) != len(MARKED) + n:
            stale.add("len")
    assert not stale


@pytest.mark.slow
def test_a_snapshot_and_a_cursor_keep_their_state_through_a_failover():
    with new_servers() as servers:
        hosts = ",".join(f"127.0.0.1:{port}" for port in servers.replica_set("rs", count=3))
        with velocity.connect(f"mongodb://{hosts}/shop", timeout=TIMEOUT) as db:
            client = db._backend.connection.client
            eventually(lambda: len(client.secondaries) == 2)
            fill(db)
            snapshot, cursor = db.snapshot(), db["left"].cursor(sort="n", batch_size=20)
            advance(db)
            servers.kill(client.primary[1])
            assert is_round(rounds(cursor), 1) and is_round(READS["join"](snapshot["left"]), 1)
