"""A read-only process with a small cache evicts its tables and indexes, and stays correct."""

import inspect
import zlib

import pytest

import velocity
from support.processes.owner import Owner
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

# Long keys fill the reader's write buffer often enough for it to merge its runs.
WORKLOAD = """
import random
rng = random.Random(1)
def write(items):
    for _ in range(10):
        ids = [f"{n:05}" for n in rng.sample(range(30_000), 1100)]
        fields = ({"n": rng.randrange(50), "key": rng.randbytes(150).hex()} for _ in ids)
        items.put_many(zip(ids[100:], fields))
        items.delete_many(ids[1:100])
        items.put(ids[0], {"n": 7, "key": ids[0]}, ttl=3600)
items = db.create_collection("items")
items.create_index("key", unique=True)
write(items)
"""
CHANGES = [
    "pass",
    "items.create_index('n')",
    "db.compact()",
    "write(db.create_collection('other'))",
    "db.drop_collection('other')",
    "db.compact()",
]


def observed(items):
    found = items.find({"key": {"$gte": "f"}}, sort="key").documents
    versions = [(each.id, each.version) for each in items.scan()]
    return len(items), items.count({"n": 7}), [each.id for each in found], versions


def test_it_agrees_with_the_owner(tmp_path, caplog):
    path = tmp_path / "data"
    with Owner(path) as owner:
        owner.do(WORKLOAD)
        owner.do(inspect.getsource(observed))
        with velocity.open(path, read_only=True, cache_size=1) as reader:
            for change in CHANGES:
                owner.do(f"write(items); {change}")
                reader.refresh(DEADLINE)
                digest = zlib.crc32(repr(observed(reader["items"])).encode())
                owner.do(
                    f"import zlib; assert zlib.crc32(repr(observed(items)).encode()) == {digest}"
                )
                assert reader.stats().memory_usage < 10 << 20
            assert not caplog.records  # such as of rebuilt indexes


def test_a_larger_cache_keeps_its_indexes(tmp_path):
    with velocity.open(tmp_path) as db:
        items = db.create_collection("items")
        items.create_index("key")
        items.put_many((str(n), {"key": f"{n:05}" * 40}) for n in range(60_000))

    def memory(cache_size):
        with velocity.open(tmp_path, read_only=True, cache_size=cache_size) as reader:
            for n in range(0, 60_000, 10):
                assert reader["items"].count({"key": f"{n:05}" * 40}) == 1
            return reader.stats().memory_usage

    assert memory(3) > 2 * memory(2)
