"""A server's limits on queries: the default timeout, the memory budget, and stopping them."""

import contextlib
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

import velocity
from support.cluster.clusters import free_ports
from support.serving import Raw
from support.slow_queries import ENDLESS, ENDLESS_FILTER, ENDLESS_PIPELINE, is_evaluating
from support.waiting import DEADLINE, eventually
from velocity import ConfigError, MemoryLimitError, QueryTimeoutError
from velocity.py.server import limits
from velocity.py.wire.frames import CALL, ERROR
from velocity.py.wire.handshake import STOP_NOTICE
from velocity.py.wire.values import encoded

pytestmark = pytest.mark.unsampled

BUDGET, COUNT = 100_000, 3000
either_server = pytest.mark.parametrize("node", [False, True], ids=["standalone", "node"])


@contextlib.contextmanager
def serving(node=False, count=3, **settings):
    """Yield the address of a server, its collection and the server."""
    with contextlib.ExitStack() as stack:
        if node:
            settings["cluster"] = velocity.ClusterConfig("n1", f"127.0.0.1:{free_ports(1)[0]}")
            settings["data_dir"] = stack.enter_context(tempfile.TemporaryDirectory())
        db = stack.enter_context(velocity.open(**settings))
        items = db.create_collection("items", consistency="local")
        items.put_many((f"{n:05}", {"n": n, "text": f"{n:050}"}) for n in range(count))
        server = db._backend.server if node else velocity.serve(db, "127.0.0.1:0")
        yield server.addresses[0], items, server


def begin_endless(address, items):
    """Return a connection whose call is running."""
    raw = Raw(address)
    raw.greet()
    call = {"method": "aggregate", "collection": ["items", items._wire_number]}
    raw.send(1, CALL, encoded({**call, "args": [[*ENDLESS_PIPELINE, {"$out": "new"}]]}))
    eventually(is_evaluating)
    return raw


@either_server
def test_a_disconnect_stops_the_query(node):
    with serving(node) as (address, items, _):
        begin_endless(address, items).socket.close()
        eventually(lambda: not is_evaluating())
        assert items._backend.list_collections() == ["items"]


@either_server
def test_closing_the_server_stops_the_query_and_lets_the_client_resend_it(node, monkeypatch):
    monkeypatch.setattr(limits, "GRACE", 0)
    with serving(node) as (address, items, server), begin_endless(address, items) as raw:
        server.close()
        eventually(lambda: not is_evaluating())
        assert raw.channel.receive()[1:] == (ERROR, STOP_NOTICE)


@either_server
def test_a_call_that_has_written_batches_is_not_resent(node, monkeypatch):
    monkeypatch.setattr(limits, "GRACE", 0)
    total = {"$cond": [{"$eq": ["$n", 2]}, ENDLESS, 0]}
    with serving(node) as (address, items, server), ThreadPoolExecutor(1) as pool:
        with velocity.connect(address, timeout=DEADLINE) as db:
            update = db["items"].update_where
            call = pool.submit(update, {}, [{"$set": {"total": total}}], batch_size=1)
            eventually(is_evaluating)
            server.close()
            with pytest.raises(velocity.UnavailableError, match="have written 2 of") as raised:
                call.result(DEADLINE)
        assert raised.value.outcome == "unknown"
        assert [each.version for each in items.scan()] == [2, 2, 1]


@either_server
def test_the_default_timeout_applies_unless_a_call_has_its_own(node):
    with serving(node, query_timeout=1e-9) as (address, items, _):
        with velocity.connect(address, timeout=DEADLINE) as db:
            remote = db["items"]
            for call in (remote.count, remote.find, remote.delete_where):
                with pytest.raises(QueryTimeoutError, match="the server's query_timeout"):
                    call(ENDLESS_FILTER)
            assert remote.count({"n": 1}, timeout=DEADLINE) == 1
            assert remote.count({"n": 1}, timeout=float("inf")) == 1
            assert remote.put_many([("new", {"n": 9})], consistency="local") == 1
            assert db.config.query_timeout == 1e-9
        assert items.count({"n": {"$gte": 0}}) == 4  # the owner's calls have no default


@pytest.fixture(scope="module")
def budgeted():
    with serving(count=COUNT, query_memory=BUDGET) as (address, items, _):
        items.create_index("n")
        with velocity.connect(address, timeout=DEADLINE) as db:
            yield db["items"], items


def in_python(*stages):
    """Return a pipeline whose stages follow one that is never pushed down."""
    return [{"$redact": "$$KEEP"}, *stages]


COUNTED = {"$count": "n"}
PUSHED = {"$group": {"_id": None, "all": {"$push": "$text"}}}
JOINED = {"$lookup": {"from": "items", "localField": "text", "foreignField": "text", "as": "same"}}
LAST = {"limit": 1, "offset": COUNT - 1}
LARGE = {
    "scan": ("find", {}),
    "index": ("find", {"n": {"$gte": 0}}, {"sort": "n"}),
    "ids": ("find", {"_id": {"$gte": "0"}}),
    "sort": ("find", {}, {"sort": "text", **LAST}),
    "distinct": ("distinct", "text"),
    "update": ("update_where", {}, {"$set": {"other": 1}}),
    "result": ("aggregate", []),
    "computed": ("aggregate", [{"$set": {"m": {"$add": ["$n", 1]}}}]),
    "$sort": ("aggregate", [{"$set": {"m": 1}}, {"$sort": {"text": 1}}, COUNTED]),
    "$group": ("aggregate", [{"$group": {"_id": "$text"}}, COUNTED]),
    "$push": ("aggregate", [PUSHED, COUNTED]),
    "$lookup": ("aggregate", [JOINED, COUNTED]),
    "$facet": ("aggregate", [{"$facet": {"all": [COUNTED]}}]),
    "$range": ("aggregate", [{"$limit": 1}, {"$set": {"m": {"$size": {"$range": [0, 10**6]}}}}]),
    "python $sort": ("aggregate", in_python({"$sort": {"text": 1}}, COUNTED)),
    "python $group": ("aggregate", in_python({"$group": {"_id": "$text"}}, COUNTED)),
    "python $push": ("aggregate", in_python(PUSHED, COUNTED)),
    "python $lookup": ("aggregate", in_python(JOINED, COUNTED)),
}
SMALL = {
    "count": ("count", {"text": {"$gt": ""}}),
    "top": ("find", {}, {"sort": "text", "limit": 10}),
    "index": ("find", {}, {"sort": "n", **LAST}),
    "$group": ("aggregate", [{"$group": {"_id": {"$mod": ["$n", 3]}, "n": {"$max": "$text"}}}]),
    "python top": ("aggregate", in_python({"$sort": {"text": -1}}, {"$limit": 3})),
    "python $group": ("aggregate", in_python({"$group": {"_id": 0, "n": {"$max": "$text"}}})),
    "python $addToSet": ("aggregate", in_python({"$group": {"_id": 0, "n": {"$addToSet": "x"}}})),
}


def call(items, name, *args):
    """The second argument of `find` has its keywords."""
    if name == "find":
        return items.find(args[0], **dict(*args[1:]))
    return getattr(items, name)(*args)


@pytest.mark.parametrize("case", LARGE)
def test_a_query_beyond_the_budget_is_rejected(budgeted, case):
    (remote, items), (name, *args) = budgeted, LARGE[case]
    before = items.change_count
    wording = "^the write.*{}.*batch_size" if name == "update_where" else "{}.*index.*cursor"
    with pytest.raises(MemoryLimitError, match=wording.format(r"query_memory \(100,000 bytes\)")):
        call(remote, name, *args)
    assert items.change_count == before


@pytest.mark.parametrize("case", SMALL)
def test_a_small_answer_from_many_documents_fits_the_budget(budgeted, case):
    name, *args = SMALL[case]
    served, own = (call(each, name, *args) for each in budgeted)
    assert served == own if name == "count" else sorted(map(repr, served)) == sorted(map(repr, own))


def test_the_owner_has_no_budget_and_the_default_exceeds_the_largest_reply(budgeted):
    assert len(budgeted[1].find()) == COUNT
    assert limits.query_memory(velocity.Config()) >= 4 << 30


@pytest.mark.parametrize("setting", ["query_timeout", "query_memory"])
@pytest.mark.parametrize("value", [0, -1, "much", True])
def test_invalid_settings_are_rejected(setting, value):
    with pytest.raises(ConfigError, match=f"{setting} must be a positive"):
        velocity.Config(**{setting: value})


def test_a_match_that_an_index_repeats_counts_once():
    with (
        velocity.open(query_memory="1MB") as db,
        velocity.serve(db, "127.0.0.1:0") as server,
        velocity.connect(*server.addresses) as client,
    ):
        posts = db.create_collection("posts")
        posts.create_index("tags")
        posts.put_many((str(n), {"tags": [*range(10)] if n < 300 else []}) for n in range(30_000))
        tagged = {"tags": {"$gte": 0}}
        assert posts.explain(tagged)["keys_examined"] == 3000
        assert client["posts"].update_where(tagged, {"seen": True}) == 300
