"""Replays every corpus input through the extension modules.

Each input must produce a result or the reader's own error, and an accepted input must encode to the
same bytes. The fuzz targets check more (tests/fuzz/*.c, `make fuzz`); this file runs with the other
tests, and under sanitizers in `make asan`.
"""

import struct
import tempfile
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import pytest
from fuzz import corpus_file
from fuzz.runs import run
from fuzz.test_corpus_documents import TARGETS as OF_DOCUMENTS
from fuzz.wire import TARGETS as OF_WIRE

import velocity
from support.fuzz_input import Input, names_of
from velocity import BackupError, CorruptionError, SchemaError
from velocity._core.codec import Codec, SchemaCheck
from velocity._core.filter import value_order
from velocity._core.testing import storage

TIME = 4  # the number of the TIME field type
HEADER = 128  # bytes of a segment's header


def segment(data):
    header, frames, end, error = storage.walk_segment(data)
    storage.frame_search(data, end, header["salt"], header["durable_seq"])
    parts = []
    for frame in frames:
        (lag,) = struct.unpack_from("<I", data, frame["at"] + 20)
        ops = [(op["kind"], op["collection"], op["payload"]) for op in frame["ops"]]
        parts.append((frame["seq"], lag, ops))
        for kind, _, payload in ops:
            if kind != storage.OP_DEFINE:
                storage.record_decode(payload)
    assert storage.build_segment(header, parts)[HEADER:] == data[HEADER:end]
    if error is not None:
        assert end <= error.offset <= len(data)
        raise error


def manifest(data):
    assert storage.manifest_encode(storage.manifest_decode(data)) == data


def record(data):
    r = storage.record_decode(data)
    size = r.pop("size")
    assert storage.record_encode(r.pop("id"), r.pop("body"), **r) == data[:size]


def body(data):
    data = data.ljust(3, b"\0")
    codec, (size,) = names_of(data[0]), struct.unpack_from("<H", data, 1)
    a, b = data[3 : 3 + size], data[3 + size :]
    for one, other in ((a, b), (b, a)):
        codec.equal(one, other)
        codec.matches(one, other)
    merged = codec.merge(a, b)
    codec.validate(a)
    codec.validate(b)
    codec.validate(merged)
    assert codec.equal(a, a) and codec.equal(a, b) == codec.equal(b, a)
    assert codec.matches(merged, b) and codec.merge(merged, b) == merged


def edit(data):
    data = data.ljust(3, b"\0")
    codec, (size,) = names_of(data[0] % 64), struct.unpack_from("<H", data, 1)
    base = data[3 : 3 + size]
    edited = codec.edit(base, data[3 + size :])
    codec.validate(base)
    codec.validate(edited or base)


def decode(data):
    data = data.ljust(1, b"\0")
    codec, one = names_of(data[0] % 64), data[1:]
    for _ in range(2):
        fields = codec.decode(one)
    assert list(fields) == list(dict.fromkeys(codec.field_names(one)))
    for name in codec.names()[:3]:
        assert not codec.has_field(one, name) or name in fields
    codec.validate(one)
    again = codec.encode(fields)
    assert codec.encode(codec.decode(again)) == again


def names(data):
    codec = Codec()
    while len(data) >= 2:
        size = int.from_bytes(data[:2], "little")
        payload, data = data[2 : 2 + size], data[2 + size :]
        codec.import_names(payload)
    known = codec.names()
    assert [codec.number(name) for name in known] == list(range(1, len(known) + 1))
    copy = Codec()
    copy.import_names(codec.export_names())
    assert copy.names() == known


def id(data):
    """Id validation agrees with Python's UTF-8 decoder."""
    try:
        good = len(data.decode().encode()) in range(1, 1025)
    except UnicodeDecodeError:
        good = False
    try:
        assert storage.record_decode(storage.record_encode(data, modified=1))["id"] == data
    except CorruptionError:
        assert not good
        raise
    assert good


def path(data):
    """The fast path lookup agrees with the one that traverses arrays."""
    input = Input(data)
    codec, dotted, one = names_of(input.byte() % 64), input.path(), input.body()
    found, values = codec.path_value(one, dotted), codec.path_values(one, dotted)
    assert found is None or repr(values) == repr([found])
    codec.validate(one)


def order(data):
    """Keys compare as values do."""
    input = Input(data)
    codec = names_of(input.byte() % 64)
    bodies = [input.body(), input.body()]
    keys = [[codec.field_key(one, name) for name in codec.names()] for one in bodies]
    for one in bodies:
        codec.validate(one)
    a, b = ([codec.decode(one).get(name) for name in codec.names()] for one in bodies)
    for x, y, x_key, y_key in zip(a, b, *keys):
        assert value_order(x, y) == (x_key > y_key) - (x_key < y_key)


def fitted(codec, fields, body, mode=1, strict=False):
    """Return the body as stored under a schema. A schema violation counts as a malformed body."""
    try:
        return SchemaCheck(codec, (strict, fields)).fit(body, mode)
    except SchemaError as error:
        raise ValueError from error


def schema(data):
    """The stored form is valid, and conforms to the schema unchanged."""
    input = Input(data)
    codec, shape = names_of(input.byte() % 64), input.byte()
    drawn = [(input.byte() % 64, input.byte()) for _ in range(shape & 7)]
    fields = [(f"n{number}", kind & 7, bool(kind & 8)) for number, kind in dict(drawn).items()]
    for one in (input.body(), input.body()):
        stored = fitted(codec, fields, one, (shape >> 3 & 3) % 3, shape >= 128)
        codec.validate(one)
        codec.validate(stored)
        assert fitted(codec, fields, stored, (shape >> 3 & 3) % 3, shape >= 128) == stored


def rfc3339(data):
    """The parser agrees with Python's, for the forms that Python supports."""
    codec, text = Codec(), data.decode()
    time = codec.decode(fitted(codec, [("t", TIME, True)], codec.encode({"t": text})))["t"]
    with suppress(ValueError):  # not the short forms of seconds
        assert time == datetime.fromisoformat(text.upper().replace("Z", "+00:00"))


def compressed(data):
    plain = storage.block_decompress(data[2:], int.from_bytes(data[:2], "little"))
    assert storage.block_decompress(storage.block_compress(plain), len(plain)) == plain


def backup(data):
    """A backup that passes verify can be restored."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "backup")
        path.write_bytes(data)
        report = velocity.verify(path)
        try:
            velocity.restore(path, Path(directory, "new"))
        except BackupError:  # an incremental backup needs its base
            assert ["the base backup of" in error for error in report.errors] == [True]
            return
        assert report.ok


TARGETS = [
    backup, segment, compressed, manifest, run, record, body, edit, decode, names, id, path, order, schema, rfc3339, *OF_WIRE,
]  # fmt: skip


def accepts(target, data):
    try:
        target(data)
    except SchemaError:  # not a reader's error: a decoded value could not be encoded
        raise
    except CorruptionError, ValueError:
        return False
    return True


@pytest.mark.parametrize("target", TARGETS, ids=lambda target: target.__name__)
def test_corpus_has_accepted_and_rejected_inputs(target):
    """The corpus must exercise both the success path and the error path."""
    accepted = [accepts(target, data) for data in corpus_file.read(target.__name__).values()]
    assert any(accepted)
    assert not all(accepted)


def test_every_target_is_replayed():
    harnesses = {path.stem for path in Path(__file__).parent.glob("*.c")} - {"canary"}
    assert {target.__name__ for target in [*TARGETS, *OF_DOCUMENTS]} == harnesses
    assert corpus_file.targets() == harnesses


def test_unpack_and_pack_round_trip(tmp_path, monkeypatch):
    """Binary inputs survive too, and keep their names."""
    monkeypatch.setattr(corpus_file, "CORPUS", tmp_path)
    inputs = {"empty": b"", "all": bytes(range(256)), "cut-off": b"\0\n x"}
    corpus_file.write("one", inputs)
    corpus_file.unpack("one", tmp_path / "files")
    (tmp_path / "files" / "all").rename(tmp_path / "files" / ("f" * 40))
    (tmp_path / "files" / ("e" * 40)).write_bytes(b"new")
    corpus_file.pack("one", tmp_path / "files")
    assert corpus_file.read("one") == inputs | {"e" * 12: b"new"}
