"""Config(tracing=True): a span of OpenTelemetry for each call."""

from __future__ import annotations

import sys

import pytest

import velocity
from velocity import BatchOperation, ConfigError, DuplicateKeyError
from velocity.py.collection import Collection
from velocity.py.tracing import COLLECTION_CALLS, DATABASE_CALLS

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
        "db.system.name": "velocitydb", "db.operation.name": "put", "db.collection.name": "users",
    }  # fmt: skip


def test_items_are_calls(spans):
    with velocity.open(tracing=True) as db:
        users = db.create_collection("users")
        users["a"] = {"n": 1}
        assert users["a"]["n"] == 1
        del users["a"]
    assert [span.name for span in spans()] == ["put users", "get users", "delete users"]


def test_an_error_is_on_its_span(spans):
    with velocity.open(tracing=True) as db:
        users = db.create_collection("users")
        users.insert("a", {})
        with pytest.raises(DuplicateKeyError):
            users.insert("a", {})
        assert not spans()[-1].status.is_ok and spans()[-1].events[0].name == "exception"


def test_others_make_none_and_have_the_plain_type(spans):
    with velocity.open() as db:
        assert type(db.create_collection("users")) is Collection
        db["users"].put("a", {})
    assert spans() == ()


def test_every_name_is_a_method():
    assert all(callable(getattr(Collection, name)) for name in COLLECTION_CALLS)
    assert all(callable(getattr(velocity.VelocityDB, name)) for name in DATABASE_CALLS)


def test_without_the_library(monkeypatch):
    monkeypatch.setitem(sys.modules, "opentelemetry.trace", None)
    with pytest.raises(ConfigError, match=r'pip install "\.\[tracing\]"'):
        velocity.open(tracing=True)
