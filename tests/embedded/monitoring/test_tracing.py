"""Config(tracing=True) creates an OpenTelemetry span for each call."""

import sys
from contextlib import ExitStack

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.event_loop.obstacles import commit_lock, obstructed, run
from support.processes.owner import Owner
from velocity import BatchOperation, ConfigError, DuplicateKeyError
from velocity.py.embedded.collection import EmbeddedCollection

trace = pytest.importorskip("opentelemetry.sdk.trace")


@pytest.fixture
def spans(monkeypatch):
    """The spans that have ended. The library lets a provider be set only once."""
    from opentelemetry import trace as library
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    exporter, provider = InMemorySpanExporter(), trace.TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(library, "get_tracer", provider.get_tracer)
    return exporter.get_finished_spans


def test_each_call_is_a_span(spans):
    with velocity.open(tracing=True) as db:
        users = db.create_collection("users")
        users.put("a", {"n": 1})
        assert db.get("users", "a")["n"] == users.find_one({"n": 1})["n"] == 1
        db.batch([BatchOperation("put", "users", id="b", fields={})])
        found = [(span.name, dict(span.attributes)) for span in spans()]
    assert [name for name, _ in found] == ["put users", "get users", "find_one users", "batch"]
    assert found[0][1] == {
        "db.system.name": "velocitydb",
        "db.operation.name": "put",
        "db.collection.name": "users",
    }


def test_item_access_creates_spans(spans):
    with velocity.open(tracing=True) as db:
        users = db.create_collection("users")
        users["a"] = {"n": 1}
        assert users["a"]["n"] == 1
        del users["a"]
    assert [span.name for span in spans()] == ["put users", "get users", "delete users"]


@pytest.mark.parametrize("memoized", [False, True])
def test_an_asyncio_write_that_has_to_wait_is_one_span_under_its_parent(spans, memoized):
    async def compute():
        return 1

    async def main():
        async with velocity.aio.open(tracing=True) as db:
            users = await db.create_collection("users")
            cached = db.memoize(compute, collection="users")
            request = trace.TracerProvider().get_tracer("test").start_as_current_span("request")
            with request as parent, obstructed(commit_lock(db._sync)):
                await (cached() if memoized else users.put("a", {}))
        assert [span.parent for span in spans() if span.name == "put users"] == [parent.context]

    run(main())


def test_error_is_recorded_on_the_span(spans):
    with velocity.open(tracing=True) as db:
        users = db.create_collection("users")
        users.insert("a", {})
        with pytest.raises(DuplicateKeyError):
            users.insert("a", {})
        assert not spans()[-1].status.is_ok and spans()[-1].events[0].name == "exception"


@pytest.mark.parametrize(
    "call",
    [
        lambda db: db["users"].insert("other", {"email": "secret"}),
        lambda db: db["users"].insert("secret", {}),
        lambda db: db["users"]["secret 2"],
        lambda db: db["users"].find({"secret": {"$secret": 1}}),
        lambda db: db["users"].put_many(int("secret") for _ in range(1)),
        lambda db: db.batch([BatchOperation("insert", "users", id="secret", fields={})]),
    ],
)
def test_a_failed_call_records_only_the_type_of_its_error(spans, call):
    with velocity.open(tracing=True) as db:
        db.create_collection("users").create_index("email", unique=True)
        db["users"].insert("secret", {"email": "secret"})
        with pytest.raises(Exception, match="secret") as caught:
            call(db)
    assert not [span for span in spans() if "secret" in span.to_json()]
    assert "error.type" not in spans()[0].attributes
    module = "" if caught.type.__module__ == "builtins" else f"{caught.type.__module__}."
    assert spans()[-1].attributes["error.type"] == module + caught.type.__name__
    assert not spans()[-1].status.is_ok


def test_untraced_database_creates_no_spans_and_uses_the_plain_class(spans):
    with velocity.open() as db:
        assert type(db.create_collection("users")) is EmbeddedCollection
        db["users"].put("a", {})
    assert spans() == ()


def test_missing_library_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "opentelemetry.trace", None)
    with pytest.raises(ConfigError, match=r'pip install "\.\[tracing\]"'):
        velocity.open(tracing=True)


def test_a_process_that_is_not_the_owner_makes_spans(spans, tmp_path):
    with Owner(tmp_path, share=True), velocity.open(tmp_path, share=True, tracing=True) as db:
        db.create_collection("users").put("a", {})
        db.flush()
    assert [span.name for span in spans()] == ["put users", "flush"]


@pytest.mark.parametrize("level", ["local", "eventual", "quorum", "strong"])
@pytest.mark.parametrize("client", [False, True], ids=["node", "client"])
def test_every_collection_of_a_cluster_makes_spans(spans, tmp_path, level, client):
    with Cluster(tmp_path, 1, tracing=not client) as cluster, ExitStack() as stack:
        db = cluster.nodes["n1"]
        if client:
            db = stack.enter_context(velocity.connect(cluster.addresses["n1"], tracing=True))
        users = db.create_collection("users", consistency=level)
        users.put("a", {"n": 1})
        assert users.find_one_and_update({}, {"$inc": {"n": 1}})["n"] == db.pop("users", "a")["n"]
        db.batch([BatchOperation("put", "users", id="b", fields={})])
    names = [span.name for span in spans()]
    assert names == ["put users", "find_one_and_update users", "pop users", "batch"]
