"""The parts of the tests that open a store. They run in the interpreter of its package."""

from contextlib import closing
from dataclasses import asdict
from pathlib import Path

from bench.harness.data import Fields, document, pairs
from bench.peers.datasets import Dataset
from bench.peers.mix import LOAD, Workload
from bench.peers.registry import VARIANTS
from bench.peers.worker import Worker

COUNT = 1_000


def documents_after(
    key: str, directory: Path, dataset: Dataset, workloads: list[Workload]
) -> list[Fields]:
    worker = Worker(key, directory, dataset)
    with closing(worker.peer) as peer:
        worker.warm_up(asdict(LOAD), 2)
        for workload in workloads:
            worker.warm_up(asdict(workload), 200)
        return peer.scan("user", 1_000)


def check_interface(key: str, directory: Path) -> None:
    variant = VARIANTS[key]
    peer = variant.open(directory)
    peer.put_batch(list(pairs(range(COUNT))))
    assert peer.count() == COUNT
    assert peer.get("nobody") is None
    assert dict(peer.get("user5")) == peer.read("user5") == document(5)
    assert type(peer.read("user5")) is dict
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
        peer = variant.open(directory)
        assert peer.count() == COUNT
        assert peer.read("user5") == document(5, 1)
        peer.close()
