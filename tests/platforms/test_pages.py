"""Large documents work with every page size. This test also runs under support/imitation."""

import random

import velocity


def test_large_documents_survive_the_resizing_of_their_mappings():
    rng, stored = random.Random(1), {}
    with velocity.open() as db:
        files = db.create_collection("files")
        for n in range(60):
            id = rng.choice("abc")
            stored[id] = bytes([n]) * rng.randrange(600_000, 3_000_000)
            files.put(id, {"data": stored[id]})
            assert all(files[id]["data"] == data for id, data in stored.items())
