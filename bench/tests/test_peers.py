"""Every store implements the common interface as its measurements assume."""

import pytest

from bench.harness import machine
from bench.harness.interpreters import call_with, version_of
from bench.peers import registry
from bench.peers.registry import VARIANTS
from bench.tests.peer_checks import check_interface

PACKAGES = {"LMDB": "lmdb", "RocksDB": "rocksdict", "LevelDB": "plyvel", "diskcache": "diskcache"}


def test_only_missing_stores_are_skipped(monkeypatch):
    assert set(registry.UNAVAILABLE) <= {*PACKAGES, "Redis"}
    for store, package in PACKAGES.items():
        assert (store in registry.UNAVAILABLE) == (version_of(package) is None)
    monkeypatch.setitem(registry.STORES, "Nosuch", "nosuch")
    variants, unavailable = registry.find_variants()
    assert "nosuch" in unavailable["Nosuch"]
    assert len(variants) == len(VARIANTS)


def test_missing_peers_are_listed_as_not_installed(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert registry.peer_versions(["Redis"])[-1] == "redis-server not installed"
    found, missing = machine.package_versions("pytest", "nosuch")
    assert (found, missing) == (f"pytest {pytest.__version__}", "nosuch not installed")


@pytest.mark.parametrize("key", VARIANTS)
def test_store_implements_the_interface(key, tmp_path):
    call_with(registry.package_of(key), check_interface, key, tmp_path)
