"""repair recovers the documents even if a header, block table, footer or manifest is corrupt."""

import random
import shutil
import struct

import pytest

import velocity
from support.crash.files import cut, flip, image, overwrite, segments

COUNT = 600
HEADER, ITEM, FOOTER, BLOCK = 128, 24, 24, 4096
PER_BLOCK = BLOCK // 64 + 2  # documents that touch one block, at most


def fields(n):
    """Some blocks compress, and the ones in the middle do not."""
    return {"x": random.Random(n).randbytes(2000) if 300 <= n < 306 else f"text of document {n}"}


class Compacted:
    """A closed database with all documents in one compacted segment."""

    def __init__(self, directory):
        self.path, self.saved = directory / "data", directory / "saved"
        with velocity.open(self.path, storage_mode="persistent") as db:
            documents = db.create_collection("c")
            documents.put("document-0", {})
            documents.put_many((f"document-{n}", fields(n)) for n in range(COUNT))
            db.compact()
        (self.segment,) = segments(self.path)
        data = self.segment.read_bytes()
        self.size = len(data)
        (unpacked,) = struct.unpack_from("<Q", data, self.size - FOOTER)
        self.table = self.size - FOOTER - ITEM * (-(-(unpacked - HEADER) // BLOCK) + 1)

    def lost(self):
        """Repair it, and return how many documents are missing."""
        report = velocity.repair(self.path, self.saved)
        with velocity.open(self.saved) as db:
            found = {d.id: d.fields for d in db["c"].scan()}
        shutil.rmtree(self.saved)
        assert all(each == fields(int(id.split("-")[1])) for id, each in found.items())
        assert len(found) == COUNT or not report.ok
        return COUNT - len(found)

    def lost_by_flip(self, file, offset):
        flip(file, offset, offset % 8)
        lost = self.lost()
        flip(file, offset, offset % 8)
        return lost


@pytest.fixture
def compacted(tmp_path):
    return Compacted(tmp_path)


def test_a_flipped_bit_outside_the_blocks_loses_nothing(compacted):
    c = compacted
    offsets = [
        *range(0, HEADER, 11),
        *range(c.table + 8, c.size - FOOTER, 13),
        *range(c.size - FOOTER, c.size, 5),
    ]
    assert [offset for offset in offsets if c.lost_by_flip(c.segment, offset)] == []


def test_a_flipped_bit_in_a_block_loses_at_most_that_block(compacted):
    c = compacted
    assert (
        max(c.lost_by_flip(c.segment, offset) for offset in range(HEADER, c.table, 1499))
        <= PER_BLOCK
    )


def test_blocks_are_found_without_their_table(compacted):
    overwrite(compacted.segment, compacted.table, bytes(compacted.size - compacted.table))
    assert compacted.lost() == 0
    cut(compacted.segment, compacted.table - 10)
    assert 0 < compacted.lost() <= PER_BLOCK


def test_a_flipped_bit_in_the_manifest_loses_nothing(compacted):
    manifest = compacted.path / "MANIFEST"
    offsets = range(0, manifest.stat().st_size, 9)
    assert [offset for offset in offsets if compacted.lost_by_flip(manifest, offset)] == []


def test_a_flipped_bit_in_the_header_of_a_segment_that_no_manifest_lists(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("c").put_many((str(n), {"n": n}) for n in range(100))
        killed = image(tmp_path / "data", tmp_path / "killed")
    (killed / "MANIFEST").unlink()
    flip(segments(killed)[0], 41)
    assert velocity.repair(killed, tmp_path / "saved").documents == 100
