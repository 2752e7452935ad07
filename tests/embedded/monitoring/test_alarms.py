"""Alarms: what health() says before something goes wrong, and the log and the metrics with it."""

from __future__ import annotations

import logging
import os
import shutil
import subprocess
import time
from datetime import datetime, timedelta, timezone
from types import SimpleNamespace

import pytest

import velocity
from support.waiting import DEADLINE
from velocity import TLSConfig
from velocity._core import engine
from velocity.py.monitoring import alerts as alarms
from velocity.py.monitoring.certificate import certificate_end

CERTIFICATES = os.path.join(os.path.dirname(__file__), "..", "..", "served", "certificates")
GIB = 1 << 30


def said(caplog):
    return [record.getMessage() for record in caplog.records]


def test_a_disk_that_is_nearly_full(tmp_path, monkeypatch, caplog):
    free = GIB
    monkeypatch.setattr(
        alarms.shutil,
        "disk_usage",
        lambda path: SimpleNamespace(total=100 * GIB, used=0, free=free),
    )
    with velocity.open(tmp_path / "data") as db, caplog.at_level(logging.INFO, "velocity"):
        health = db.health()
        db.health()
        text = health.checks["disk"]
        assert health.ok and text.startswith("warning: only 1 GiB of 100 GiB are free")
        assert said(caplog) == [f"disk: {text.removeprefix('warning: ')}"]  # once
        free = 10 * GIB
        assert db.health().checks["disk"] == "ok" and said(caplog)[1:] == ["disk: is well again"]


def test_a_small_disk_is_full_when_little_of_it_is_free(monkeypatch):
    for total, free, warns in (
        (GIB, GIB // 2, False),
        (GIB, GIB // 30, True),
        (5000 * GIB, 50 * GIB, False),
    ):
        usage = SimpleNamespace(total=total, free=free)
        monkeypatch.setattr(alarms.shutil, "disk_usage", lambda path, usage=usage: usage)
        assert (alarms.disk_alarm("/data") is not None) == warns


@pytest.mark.parametrize(
    ("ahead", "begins"), [(3600, "warning: documents were written up to"), (20, "ok: documents")]
)
def test_a_clock_that_is_far_off(ahead, begins):
    with velocity.open() as db:
        users = db.create_collection("users")
        try:
            engine.clock_shift(ahead)
            users.put("a", {})
        finally:
            engine.clock_shift(0)
        assert db.health().checks["clock"].startswith(begins) and db.health().ok


def test_a_clock_that_is_set(monkeypatch, caplog):
    ahead = [0]
    times = SimpleNamespace(time=lambda: time.time() + ahead[-1])
    monkeypatch.setattr(alarms, "time", times)
    with velocity.open() as db, caplog.at_level(logging.INFO, "velocity"):
        ahead.append(20)
        assert db.health().checks["clock"] == "ok"
        for by, says in ((3600, "forward by 3600 seconds"), (0, "back by 3600 seconds")):
            ahead.append(by)
            health = db.health()
            assert (
                health.ok
                and says in health.checks["clock"]
                and health.checks["clock"].startswith("warning: ")
            )
        monkeypatch.setattr(alarms, "CLOCK_SET", 0.0)
        assert db.health().checks["clock"] == "ok" and len(said(caplog)) == 2


def test_clocks_of_nodes():
    assert alarms.clocks_alarm({"n2": 0.9, "n3": -0.9}) is None
    says = alarms.clocks_alarm({"n2": 0.2, "n3": -3.04, "n4": 70.0})
    assert "here: that of n3 is 3.0 seconds behind, that of n4 is 70.0 seconds ahead: set" in says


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
def test_a_certificate_that_ends_soon(tmp_path):
    cert, key = make_certificate(tmp_path, 5)
    tls = TLSConfig(ca=cert, cert=cert, key=key)
    with velocity.open() as db:
        assert "certificate" not in db.health().checks
        with velocity.serve(db, "127.0.0.1:0", tls=tls):
            health = db.health()
    end = datetime.now(timezone.utc) + timedelta(days=5)
    assert abs(certificate_end(cert) - end) < timedelta(hours=1)
    assert health.ok and health.checks["certificate"].startswith(
        f"warning: {cert} ends on {end:%Y-%m-%d}"
    )
    ended = alarms.certificate_alarm([cert], end + timedelta(days=1))
    assert ended is not None and "ended on" in ended and not ended.startswith("warning")


def test_certificates_that_last_and_files_that_are_none(tmp_path):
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
    now = datetime.now(timezone.utc)
    assert alarms.certificate_alarm([os.path.join(CERTIFICATES, "node.pem")], now) is None


def test_a_reader_that_is_behind():
    assert alarms.lag_alarm(0.05) is None
    assert "30 seconds old" in alarms.lag_alarm(30)


def test_the_metrics_have_the_same(tmp_path, monkeypatch):
    prometheus_client = pytest.importorskip("prometheus_client")
    usage = SimpleNamespace(total=GIB, free=0)
    monkeypatch.setattr(alarms.shutil, "disk_usage", lambda path: usage)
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
