"""Blocks of compressed segments, and the files that compaction compresses."""

import random

import pytest

from support.crash.files import flip, segments
from velocity import CorruptionError, verify
from velocity._core.testing.storage import block_compress, block_decompress

RANDOM = random.Random(11)
DATA = {
    "empty": b"",
    "few": b"abcd",
    "same": bytes(4096),
    "random": RANDOM.randbytes(4096),
    "documents": b"".join(b"user%06d state waiting;" % n for n in range(150)),
    "far": (part := RANDOM.randbytes(40)) + RANDOM.randbytes(4016) + part,
}


@pytest.mark.parametrize("data", DATA.values(), ids=DATA)
def test_blocks_round_trip(data):
    for size in {len(data), *range(min(len(data), 40)), len(data) // 3}:
        compressed = block_compress(data[:size])
        assert block_decompress(compressed, size) == data[:size]
        with pytest.raises(ValueError):
            block_decompress(compressed, size + 1)


def test_corrupt_blocks_decompress_or_raise():
    compressed = bytearray(block_compress(DATA["documents"]))
    for _ in range(5000):
        broken = bytearray(compressed)
        for _ in range(3):
            broken[RANDOM.randrange(len(broken))] = RANDOM.randrange(256)
        try:
            assert len(block_decompress(bytes(broken), len(DATA["documents"]))) == len(
                DATA["documents"]
            )
        except ValueError:
            pass


def fill(db, times=2):
    """Write each document `times` times."""
    users = db.create_collection("users")
    for more in range(times):
        users.put_many(
            (f"user{n:05}", {"name": f"name{n}", "state": "waiting", "n": n + more})
            for n in range(20_000)
        )


def size_of(path):
    return sum(file.stat().st_size for file in segments(path))


def test_compacted_documents_take_less_than_half(durable, tmp_path):
    # The baseline has no garbage, so background compaction cannot compress it.
    baseline = tmp_path / "baseline"
    fill(durable.open(data_dir=str(baseline)), times=1)
    durable.close()
    plain = size_of(baseline)
    fill(durable.open())
    durable.close()
    db = durable.open()
    db.compact()
    assert size_of(durable.path) < plain / 2
    db = durable.reopen()
    assert db["users"]["user00123"]["n"] == 124
    assert [doc["n"] for doc in db["users"].scan()] == list(range(1, 20_001))


@pytest.mark.parametrize("size", [1, 4000, 300_000])
def test_documents_span_blocks(persistent, size):
    db = persistent.open(cache_size=1)
    files = db.create_collection("files")
    documents = {f"f{n}": {"data": RANDOM.randbytes(size), "text": "x" * size} for n in range(9)}
    for _ in range(2):
        files.put_many(documents.items())
    db.compact()
    db = persistent.reopen()
    assert {doc.id: doc.to_dict() for doc in db["files"].scan()} == documents
    assert db["files"]["f3"].to_dict() == documents["f3"]


def test_corrupt_block_reports_its_file_and_offset(persistent):
    db = persistent.open(cache_size=1)
    fill(db)
    db.compact()
    persistent.close()
    persistent.verified = False
    path = max(segments(persistent.path), key=lambda path: path.stat().st_size)
    flip(path, path.stat().st_size // 3)
    report = verify(persistent.path)
    assert not report.ok
    assert str(path) in report.errors[0]
    with pytest.raises(CorruptionError) as caught:
        list(persistent.open()["users"].scan())
    assert str(caught.value.path) == str(path)
    assert caught.value.offset
