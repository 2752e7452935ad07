"""Every store implements the common interface as its measurements assume."""

from importlib.util import find_spec

import pytest

from bench.harness import machine
from bench.harness.data import document, pairs
from bench.peers import registry
from bench.peers.registry import VARIANTS

COUNT = 1_000
PACKAGES = {"LMDB": "lmdb", "RocksDB": "rocksdict", "LevelDB": "plyvel", "diskcache": "diskcache"}


def test_only_missing_stores_are_skipped(monkeypatch):
    assert set(registry.UNAVAILABLE) <= {*PACKAGES, "Redis"}
    for store, package in PACKAGES.items():
        assert (store in registry.UNAVAILABLE) == (find_spec(package) is None)
    monkeypatch.setitem(registry.STORES, "Nosuch", "nosuch")
    variants, unavailable = registry.find_variants()
    assert "nosuch" in unavailable["Nosuch"]
    assert len(variants) == len(VARIANTS)


def test_missing_peers_are_listed_as_not_installed(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert registry.peer_versions(["Redis"])[-1] == "redis-server not installed"
    found, missing = machine.package_versions("pytest", "nosuch")
    assert (found, missing) == (f"pytest {pytest.__version__}", "nosuch not installed")


@pytest.fixture(params=VARIANTS)
def variant(request):
    return VARIANTS[request.param]


def test_store_implements_the_interface(variant, tmp_path):
    peer = variant.open(tmp_path)
    peer.put_batch(list(pairs(range(COUNT))))
    assert peer.count() == COUNT
    assert peer.get("nobody") is None
    assert dict(peer.get("user5")) == peer.read("user5") == document(5)
    peer.update("user5", {"priority": 77})
    assert peer.read("user5") == document(5) | {"priority": 77}
    peer.delete("user5")
    assert peer.get("user5") is None
    assert peer.count() == COUNT - 1
    peer.put("user5", document(5, 1))
    if hasattr(peer, "scan"):
        assert peer.scan("user5", 3) == [document(5, 1), document(50), document(500)]
        assert len(peer.scan("user998", 100)) == 2
    peer.flush()
    peer.close()
    if variant.persistent:
        peer = variant.open(tmp_path)
        assert peer.count() == COUNT
        assert peer.read("user5") == document(5, 1)
        peer.close()
