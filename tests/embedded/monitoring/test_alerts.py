"""Alerts: warnings of upcoming failures in health(), the log output and the metrics."""

import logging
import os
import shutil
import subprocess
import time
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import TLSConfig
from velocity._core import engine
from velocity.py.monitoring import alerts
from velocity.py.monitoring.certificate import certificate_end

CERTIFICATES = os.path.join(os.path.dirname(__file__), "..", "..", "served", "certificates")
GIB = 1 << 30


def logged(caplog):
    return [record.getMessage() for record in caplog.records]


def test_nearly_full_disk_is_logged_once_and_recovers(tmp_path, monkeypatch, caplog):
    free = GIB
    monkeypatch.setattr(
        shutil,
        "disk_usage",
        lambda path: SimpleNamespace(total=100 * GIB, used=0, free=free),
    )
    with velocity.open(tmp_path / "data") as db, caplog.at_level(logging.INFO, "velocity"):
        health = db.health()
        db.health()
        text = health.checks["disk"]
        assert health.ok and text.startswith("warning: only 1 GiB of 100 GiB are free")
        assert logged(caplog) == [f"disk: {text.removeprefix('warning: ')}"]  # once
        free = 10 * GIB
        assert db.health().checks["disk"] == "ok" and logged(caplog)[1:] == ["disk: healthy again"]


def test_disk_alert_requires_low_fraction_and_low_free_bytes(monkeypatch):
    for total, free, warns in (
        (GIB, GIB // 2, False),
        (GIB, GIB // 30, True),
        (5000 * GIB, 50 * GIB, False),
    ):
        usage = SimpleNamespace(total=total, free=free)
        monkeypatch.setattr(shutil, "disk_usage", lambda path, usage=usage: usage)
        assert (alerts.disk_alert("/data") is not None) == warns


@pytest.mark.parametrize(
    ("ahead", "prefix"),
    [
        (3600, "warning: documents have timestamps in the future, up to"),
        (20, "ok: documents have future timestamps"),
    ],
)
def test_future_timestamps_warn_above_a_threshold(ahead, prefix):
    with velocity.open() as db:
        users = db.create_collection("users")
        try:
            engine.clock_shift(ahead)
            users.put("a", {})
        finally:
            engine.clock_shift(0)
        assert db.health().checks["clock"].startswith(prefix) and db.health().ok


def test_clock_change_raises_a_temporary_alert(monkeypatch, caplog):
    ahead = [0]
    times = SimpleNamespace(time=lambda: time.time() + ahead[-1])
    monkeypatch.setattr(alerts, "time", times)
    with velocity.open() as db, caplog.at_level(logging.INFO, "velocity"):
        ahead.append(20)
        assert db.health().checks["clock"] == "ok"
        for by, message in ((3600, "forward by 3600 seconds"), (0, "back by 3600 seconds")):
            ahead.append(by)
            health = db.health()
            assert (
                health.ok
                and message in health.checks["clock"]
                and health.checks["clock"].startswith("warning: ")
            )
        monkeypatch.setattr(alerts, "CLOCK_SET", 0.0)
        assert db.health().checks["clock"] == "ok" and len(logged(caplog)) == 2


def test_clock_skew_alert_names_the_nodes():
    assert alerts.clocks_alert({"n2": 0.9, "n3": -0.9}) is None
    message = alerts.clocks_alert({"n2": 0.2, "n3": -3.04, "n4": 70.0})
    assert "this node: n3 is 3.0 seconds behind, n4 is 70.0 seconds ahead. Synchronize" in message


def make_certificate(directory, days):
    command = [
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ed25519",
        "-nodes",
        "-subj",
        "/CN=n1",
        "-days",
        str(days),
    ]
    paths = directory / "n1.pem", directory / "n1.key"
    subprocess.run(
        [*command, "-out", paths[0], "-keyout", paths[1]],
        check=True,
        capture_output=True,
        timeout=DEADLINE,
    )
    return paths


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl makes the certificate")
def test_expiring_certificate_raises_an_alert(tmp_path):
    cert, key = make_certificate(tmp_path, 5)
    tls = TLSConfig(ca=cert, cert=cert, key=key)
    with velocity.open() as db:
        assert "certificate" not in db.health().checks
        with velocity.serve(db, "127.0.0.1:0", tls=tls):
            health = db.health()
    end = datetime.now(UTC) + timedelta(days=5)
    assert abs(certificate_end(cert) - end) < timedelta(hours=1)
    assert health.ok and health.checks["certificate"].startswith(
        f"warning: {cert} expires on {end:%Y-%m-%d}"
    )
    expired = alerts.certificate_alert([cert], end + timedelta(days=1))
    assert expired is not None and "expired on" in expired and not expired.startswith("warning")


def test_long_lived_and_unreadable_certificates(tmp_path):
    (tmp_path / "none.pem").write_text(
        "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"
    )
    (tmp_path / "cut.pem").write_text(
        "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"
    )
    assert certificate_end(os.path.join(CERTIFICATES, "node.pem")).year == 2126
    assert [certificate_end(tmp_path / name) for name in ("none.pem", "cut.pem", "absent")] == [
        None
    ] * 3
    now = datetime.now(UTC)
    assert alerts.certificate_alert([os.path.join(CERTIFICATES, "node.pem")], now) is None


def test_lag_alert_reports_the_delay():
    assert alerts.lag_alert(0.05) is None
    assert "30 seconds behind the owner" in alerts.lag_alert(30)


def test_alerts_appear_in_the_metrics(tmp_path, monkeypatch):
    prometheus_client = pytest.importorskip("prometheus_client")
    usage = SimpleNamespace(total=GIB, free=0)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: usage)
    with velocity.open(tmp_path / "data") as db:
        registry = prometheus_client.CollectorRegistry()
        registry.register(db.metrics())
        value = registry.get_sample_value
        assert (
            value("velocity_warning", {"check": "disk"})
            == value("velocity_healthy", {"check": "disk"})
            == 1
        )
        assert value("velocity_warning", {"check": "clock"}) == 0
    with velocity.open(tmp_path / "data", read_only=True) as reader:
        assert reader.health().checks["disk"].startswith("warning: only 0 B of 1 GiB")
