"""Documents keep their log addresses across compaction, whatever their sizes and the gaps."""

import random

import pytest

import velocity
from support.crash.files import image
from support.store import contents

pytestmark = pytest.mark.needs("directory")

SIZES = [*range(0, 300, 7), *range(3900, 4300, 31), 8192, 65_500, 65_536, 1_000_000, 15_000_000]


def cold(directory, **more):
    """Open with a cache so small that documents are read from disk."""
    return velocity.open(directory, storage_mode="persistent", cache_size=0.1, **more)


@pytest.mark.parametrize("noise", [False, True], ids=["compressible", "incompressible"])
@pytest.mark.slow
def test_documents_of_all_sizes_are_found_after_compaction(persistent, noise, tmp_path):
    chance = random.Random(1)
    persistent.open().close()
    with cold(persistent.path) as db:
        users = db.create_collection("users")
        expected = {}
        for n, size in enumerate(chance.sample(SIZES, len(SIZES))):
            data = chance.randbytes(size) if noise else bytes([n % 251]) * size
            users.put(
                f"u{n}", {"n": -1, "data": data[: size // 2]}
            )  # replaced below, leaving a gap
            expected[f"u{n}"] = (2, {"n": n, "data": data})
            users.put(f"u{n}", expected[f"u{n}"][1])
        users.create_index("n")
        for _ in range(2):  # the second pass compacts the output of the first
            db.compact()
            assert contents(users) == expected
            assert users.find({"n": {"$gte": 0}}).total == len(expected)
            gone, _ = expected.popitem()
            users.delete(gone)
        killed = image(persistent.path, tmp_path / "killed")
    for directory in (persistent.path, killed):
        assert velocity.verify(directory).ok
        with cold(directory) as db:
            assert contents(db["users"]) == expected
            db["users"].create_index("other")
            assert all(
                db["users"].get(id)["data"] == fields["data"]
                for id, (_, fields) in expected.items()
            )


def test_address_gap_larger_than_one_operation_can_encode(persistent, tmp_path):
    """Each open starts a segment, which reserves 16 MiB of addresses."""
    with persistent.open() as db:
        db.create_collection("users").put("first", {"n": 0})
    for n in range(12):
        with cold(persistent.path) as db:
            db["users"].put("changed", {"n": n})
    for _ in range(2):
        with cold(persistent.path) as db:
            db.compact()
            killed = image(persistent.path, tmp_path / "killed")
            with cold(killed) as after:
                assert contents(after["users"]) == {
                    "first": (1, {"n": 0}),
                    "changed": (12, {"n": 11}),
                }
            assert contents(db["users"]) == {"first": (1, {"n": 0}), "changed": (12, {"n": 11})}
            assert len(list(persistent.path.glob("*.seg"))) <= 3
            db["users"].put("other", {"n": 1})
            db["users"].delete("other")
        assert velocity.verify(persistent.path).ok
