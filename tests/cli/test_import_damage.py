"""import never takes a truncated or corrupt file for a complete one."""

import bz2
import gzip
import io
import json
import lzma
import os
import random
import sqlite3
import sys
import zipfile
from compression import zstd
from contextlib import ExitStack, closing

import pytest

from velocity.py.tools.cli import main
from velocity.py.tools.formats.compressions import compressed
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.options import ReadOptions
from velocity.py.tools.formats.readers import read
from velocity.py.tools.formats.streams import buffered

bson = pytest.importorskip("bson")
msgpack = pytest.importorskip("msgpack")
openpyxl = pytest.importorskip("openpyxl")
pa = pytest.importorskip("pyarrow")

DOCUMENTS = [{"id": n, "name": f"name {n}"} for n in range(6)]
COMPRESS = {
    "gz": gzip.compress,
    "bz2": bz2.compress,
    "xz": lambda data: lzma.compress(data, preset=0),
    "zst": zstd.compress,
}
CONTENTS = {
    "jsonl": "".join(json.dumps(each) + "\n" for each in DOCUMENTS).encode(),
    "csv": b"id,name\n" + "".join(f"{each['id']},{each['name']}\n" for each in DOCUMENTS).encode(),
    "msgpack": b"".join(map(msgpack.packb, DOCUMENTS)),
    "bson": b"".join(map(bson.encode, DOCUMENTS)),
}


def documents(data, name, piece=1 << 16):
    """The documents of a pipe that delivers `piece` bytes at a time, or None after an error."""
    pipe = buffered(data[at : at + piece] for at in range(0, len(data), piece))
    with ExitStack() as opened:
        try:
            values = [value for _, value in read(pipe, name, ReadOptions(), opened).values]
        except InputError:
            return None
    return None if any(isinstance(each, InputError) for each in values) else values


@pytest.mark.parametrize("ending", COMPRESS)
@pytest.mark.parametrize("format", CONTENTS)
def test_every_truncation_of_two_streams(format, ending):
    first, second = COMPRESS[ending](CONTENTS[format][:9]), COMPRESS[ending](CONTENTS[format][9:])
    data, name = first + second, f"file.{format}.{ending}"
    assert documents(data, name) == documents(data, "-", piece=1) == DOCUMENTS
    accepted = [size for size in range(len(data)) if documents(data[:size], name) is not None]
    assert accepted in ([], [len(first)])  # the first stream alone is a valid compressed file


@pytest.mark.parametrize("ending", COMPRESS)
def test_only_padding_or_another_stream_may_follow_a_stream(ending):
    stream = COMPRESS[ending](CONTENTS["jsonl"])
    assert documents(stream + bytes(8) + stream + bytes(4), "-") == DOCUMENTS * 2
    assert documents(stream + b"x" + stream[1:], "-") is None
    assert documents(stream + CONTENTS["jsonl"], "-") is None


@pytest.mark.parametrize("ending", COMPRESS)
def test_exports_have_checksums(ending):
    content = json.dumps({"noise": random.Random(1).randbytes(150_000).hex()}).encode()
    file = io.BytesIO()
    with compressed(file, f"out.{ending}") as stream:
        stream.write(content)
    data = bytearray(file.getvalue())
    assert documents(bytes(data), "-") == [json.loads(content)]
    data[len(data) // 2] ^= 1
    assert documents(bytes(data), "-") is None


def test_skippable_zstd_frames():
    skippable = b"P*M\x18\4\0\0\0size"
    assert documents((skippable + zstd.compress(CONTENTS["jsonl"])) * 2, "-") == DOCUMENTS * 2


@pytest.mark.parametrize("format", ["jsonl", "msgpack", "bson"])
def test_documents_before_the_corruption_are_stored(format, tmp_path, monkeypatch, capsys):
    stream = zstd.compress(CONTENTS[format])
    reader, writer = os.pipe()
    with open(writer, "wb") as pipe:
        pipe.write(stream + stream[:-6])
    with open(reader) as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        assert main(["import", "-d", str(tmp_path), "-c", "c", "--id-field", "id"]) == 2
    error = capsys.readouterr().err
    assert (
        "the compressed file is truncated or corrupt" in error and "(6 documents imported)" in error
    )


@pytest.mark.parametrize("format", ["parquet", "arrow", "arrow stream"])
def test_every_truncation_of_a_columnar_file(format):
    table, file = pa.Table.from_pylist(DOCUMENTS), io.BytesIO()
    if format == "parquet":
        pytest.importorskip("pyarrow.parquet").write_table(table, file)
    else:
        with (pa.ipc.new_file if format == "arrow" else pa.ipc.new_stream)(
            file, table.schema
        ) as writer:
            writer.write_table(table, max_chunksize=3)
    data, name = file.getvalue(), f"file.{format.split()[0]}"
    assert documents(data, name) == DOCUMENTS
    assert [
        size for size in range(0, len(data), 4) if documents(data[:size], name) is not None
    ] == []
    if format == "arrow stream":
        assert documents(data * 2, name) == DOCUMENTS * 2


def test_truncated_sqlite(tmp_path):
    with closing(sqlite3.connect(tmp_path / "file")) as base, base:
        base.execute("CREATE TABLE t (id, name)")
        base.executemany("INSERT INTO t VALUES (:id, :name)", DOCUMENTS)
    data = (tmp_path / "file").read_bytes()
    assert documents(data, "-") == DOCUMENTS
    for missing in (1, 100, len(data) // 2):
        assert documents(data[:-missing], "-") is None
    assert documents(b"", "file.sqlite") is None


def test_corrupt_workbook():
    book, file, damaged = openpyxl.Workbook(), io.BytesIO(), io.BytesIO()
    for row in [("id", "name"), *(tuple(each.values()) for each in DOCUMENTS)]:
        book.active.append(row)
    book.save(file)
    with zipfile.ZipFile(file) as source, zipfile.ZipFile(damaged, "w") as target:
        for name in source.namelist():
            target.writestr(name, source.read(name)[: -200 if "sheet1" in name else None])
    assert documents(file.getvalue(), "file.xlsx") == DOCUMENTS
    for data in (damaged.getvalue(), file.getvalue()[:-30], b""):
        assert documents(data, "file.xlsx") is None
