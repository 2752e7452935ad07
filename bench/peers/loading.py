"""Fills a store with the usual documents of five fields."""

from itertools import islice

from bench.harness.data import pairs
from bench.harness.rounds import verify
from bench.peers.interface import Peer


def load(peer: Peer, count: int) -> None:
    source = pairs(range(count))
    while batch := list(islice(source, 1_000)):
        peer.put_batch(batch)
    peer.flush()
    verify("documents after loading", peer.count(), count)
