"""Replays the corpus of the fuzz target for runs and the run manifest, for test_corpus.py."""

import struct
import tempfile
from pathlib import Path

from xxhash import xxh3_64_intdigest as checksum

import velocity
from support.crash.files import sealed

PAGE = 4096
PAGES_MAX = 6
HEIGHT_MAX = 12
FILTER = b"\xff\xff\0\0"  # the level of its pages
ID = 1000  # of the run


def pages_of(data):
    """Split the input into pages as run.c does."""
    pages = []
    while len(data) >= 2 and len(pages) < PAGES_MAX:
        size = int.from_bytes(data[:2], "little") % (PAGE - 3)
        rest, data = data[2 : 2 + size].ljust(PAGE - 4, b"\0"), data[2 + size :]
        pages.append(struct.pack("<I", checksum(rest, len(pages) + 1) & 0xFFFFFFFF) + rest)
    return pages


def write_run(directory, pages):
    """Write a run with these pages, and a run manifest that lists only this run."""
    if not pages:
        raise ValueError("the run has no pages")
    header = sealed(struct.pack("<8sIIQQ", b"VELRUN01", 2, PAGE, ID, 0)).ljust(PAGE, b"\0")
    (directory / f"{ID:010x}.run").write_bytes(header + b"".join(pages))
    listed = (directory / "RUNS").read_bytes()
    space, segments = struct.unpack_from("<I8xI", listed, 48)
    root = max((n for n, page in enumerate(pages, 1) if page[4:8] != FILTER), default=1)
    info = struct.pack(
        "<QQQIII4x", ID, 0, 1, len(pages) + 1, root, pages[root - 1][4] % HEIGHT_MAX + 1
    )
    counts = struct.pack("<QIIII", ID + 1, space, 1, 0, segments)
    (directory / "RUNS").write_bytes(
        sealed(listed[:40] + counts + info + listed[-8 - 40 * segments : -8])
    )


def run(data):
    """`verify` either reads the whole file or reports it as corrupt."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        with velocity.open(directory) as db:
            db.create_collection("users").put("a", {})
        if data[0] % 2:
            (directory / "RUNS").write_bytes(sealed(data[1:]))
        else:
            write_run(directory, pages_of(data[1:][1 + sum(data[1:2]) :]))
        if any(".run" in error or "RUNS" in error for error in velocity.verify(directory).errors):
            raise ValueError("the file is corrupt")
