"""db.metrics(): a collector for registries of prometheus-client."""

import gc
import re
import sys
from pathlib import Path

import pytest

import velocity
from velocity import ConfigError
from velocity.py.monitoring.metrics import COUNTERS, GAUGES

DOCS = Path(__file__).parents[3] / "docs" / "operations" / "monitoring"
prometheus_client = pytest.importorskip("prometheus_client")


@pytest.fixture
def registry():
    return prometheus_client.CollectorRegistry()


def test_metrics_report_counts_and_sizes(registry, tmp_path):
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        registry.register(db.metrics())
        value = registry.get_sample_value
        users = db.create_collection("users")
        users.put("u0", {"n": 0})  # defining the field name is also a write
        before = value("velocity_writes_total")
        for n in range(3):
            users.put(f"u{n}", {"n": n})
        users.get("u1")
        db.flush()
        assert value("velocity_writes_total") == before + 3
        assert value("velocity_cache_hits_total") >= 1
        assert (value("velocity_documents"), value("velocity_collections")) == (3, 1)
        assert value("velocity_unsynced_batches") == 0
        assert value("velocity_disk_bytes") > 0 < value("velocity_memory_bytes", {"of": "table"})
        assert value("velocity_healthy", {"check": "disk"}) == 1


def test_every_stat_is_exported_or_derivable(registry):
    with velocity.open() as db:
        registry.register(db.metrics())
        names = {metric.name for metric in registry.collect()}
        stats = {**vars(db.stats()), **db.stats().extra}
    parts = {"record", "table", "index", "name", "cache", "column", "snapshot"}
    follow = {"memory_usage", "cache_hit_ratio", "live_bytes", "garbage_bytes", "extra"}
    shown = {of for of, _ in (*GAUGES.values(), *COUNTERS.values())}
    shown |= {f"{part}_memory" for part in parts} | {"sequence", "durable_sequence"}
    assert set(stats) - shown - follow == set()
    missing = {f"velocity_{name}" for name in (*GAUGES, *COUNTERS)} - names
    assert missing == {"velocity_replica_diverged"}  # only cluster nodes have it


def test_closed_or_collected_database_exports_nothing(registry):
    db = velocity.open()
    registry.register(db.metrics())
    db.close()
    assert list(registry.collect()) == []
    del db
    gc.collect()
    assert list(registry.collect()) == []


def test_missing_library_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "prometheus_client", None)
    with velocity.open() as db, pytest.raises(ConfigError, match=r'pip install "\.\[metrics\]"'):
        db.metrics()


def test_alert_rules_and_dashboard_use_existing_metrics(registry, tmp_path):
    with velocity.open(tmp_path / "data") as db:
        registry.register(db.metrics())
        db.create_collection("users").put("a", {})
        db.queue("emails")
        there = {sample.name for metric in registry.collect() for sample in metric.samples}
    files = [DOCS / "alerts.yml", DOCS / "grafana.json"]
    used = {name for file in files for name in re.findall(r"velocity_\w+", file.read_text())}
    assert len(used) > 10 and used <= there
