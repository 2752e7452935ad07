"""Memory is freed with every page size. This test also runs under support/imitation."""

from __future__ import annotations

import mmap
import random

import pytest

import velocity
from velocity._core.testing import memory


@pytest.mark.parametrize("size", [524_289, 600_000, 1_052_000, 3_000_000])
def test_a_large_block_ends_with_a_page(size):
    """Otherwise the rest of a reused mapping cannot be unmapped. Its last bytes are a trailer."""
    assert -memory.class_size(size) % mmap.PAGESIZE < 64


def test_large_documents_survive_the_resizing_of_their_mappings():
    rng, stored = random.Random(1), {}
    with velocity.open() as db:
        files = db.create_collection("files")
        for n in range(60):
            id = rng.choice("abc")
            stored[id] = bytes([n]) * rng.randrange(600_000, 3_000_000)
            files.put(id, {"data": stored[id]})
            assert all(files[id]["data"] == data for id, data in stored.items())
