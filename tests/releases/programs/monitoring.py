"""Names that dashboards and alerts rely on: metrics, health checks, slow queries and spans."""

import logging
from importlib.util import find_spec

import velocity

GAUGES = """collections documents memory_bytes{of} memory_beside_cache_bytes disk_bytes log_files garbage_ratio indexes_building index_progress_ratio
    unsynced_batches lag_seconds healthy{check} warning{check} clients uptime_seconds""".split()
COUNTERS = "calls{call} writes cache_hits cache_misses compactions compacted_bytes expired".split()
HISTOGRAMS = "call_seconds{call} sync_seconds".split()

logged = []
handler = logging.Handler()
handler.emit = logged.append
logging.getLogger("velocity").addHandler(handler)

db = velocity.open("data", storage_mode="persistent", slow_query=0)
users = db.create_collection("users")
collector = db.metrics() if find_spec("prometheus_client") else None
assert db.calls()["put"]["count"] == 0 and db.config.slow_query == 0
for n in range(3):
    users.put(f"u{n}", {"city": "Oslo"})
assert users.get("u1") and len(users.find({"city": "Oslo"})) == 3
db.flush()
calls = db.calls()
assert [calls[name]["count"] for name in ("put", "get", "find")] == [3, 1, 1] and {
    "count",
    "seconds",
    "times",
} <= calls["sync"].keys()
[slow] = db.slow_queries()
assert (
    (slow["collection"], slow["call"]) == ("users", "find")
    and "Oslo" in slow["query"]
    and {"time", "seconds", "sort", "plan"} <= slow.keys()
)
assert any(record.getMessage().startswith("slow query: users.find(") for record in logged)
health = db.health()
assert (
    health.ok
    and {"disk", "clock"} <= health.checks.keys()
    and velocity.Health.of({"disk": "warning: nearly full"}).ok
)

if collector is None:
    print("not checked, prometheus_client is not installed: metrics")
else:
    import prometheus_client

    registry = prometheus_client.CollectorRegistry()
    registry.register(collector)
    found = {}
    for family in registry.collect():
        labels = "".join(f"{{{label}}}" for label in family.samples[0].labels if label != "le")
        found[family.name.removeprefix("velocity_") + labels] = family.type
    for kind, names in ("gauge", GAUGES), ("counter", COUNTERS), ("histogram", HISTOGRAMS):
        for name in names:
            assert found.get(name) == kind, f"velocity_{name} is no {kind}"
    value = registry.get_sample_value
    assert (
        value("velocity_documents")
        == value("velocity_calls_total", {"call": "put"})
        == 3
        <= value("velocity_writes_total")
    )
    assert (
        value("velocity_healthy", {"check": "disk"}) == 1
        and value("velocity_call_seconds_bucket", {"call": "find", "le": "+Inf"}) is not None
    )
    assert all(
        value("velocity_memory_bytes", {"of": part}) is not None
        for part in ("record", "table", "index", "name", "cache", "column")
    )
db.close()

if find_spec("opentelemetry") and find_spec("opentelemetry.sdk"):
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider, export
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    provider, spans = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(export.SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
    with velocity.open(tracing=True) as db:
        db.create_collection("users").put("ada", {"secret": "never in a span"})
        assert db.config.tracing
    [span] = [span for span in spans.get_finished_spans() if "put" in span.name]
    assert (
        span.name == "put users"
        and span.attributes["db.collection.name"] == "users"
        and "never" not in span.to_json()
    )
else:
    print("not checked, opentelemetry-sdk is not installed: tracing")
