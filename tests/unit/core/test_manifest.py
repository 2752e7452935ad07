"""The manifest: byte layout, corruption errors and their offsets, and atomic replacement."""

import copy
import errno
import struct

import pytest
import xxhash

from velocity._core.errors import CorruptionError, StorageError
from velocity._core.testing.storage import (
    fault_clear,
    fault_set,
    manifest_decode,
    manifest_encode,
    manifest_entry,
    manifest_load,
    manifest_store,
)

NAMES = struct.pack("<II", 1, 2) + b"\4name\3age"
MANIFEST = {
    "uuid": bytes(range(16)),
    "hash_seed": 2**64 - 1,
    "next_segment_id": 9,
    "next_collection_id": 4,
    "clean": 1,
    "sealed_seq": 70,
    "durable_seq": 71,
    "last_stamp": -5,
    "checkpoint": 2**64 - 2,
    "next_address": 1 << 53,
    "collections": [
        {"id": 1, "level": 0, "name": b"users", "names": NAMES, "metadata": b"{}", "documents": 5},
        {
            "id": 3,
            "level": 3,
            "name": "ø".encode(),
            "names": b"",
            "metadata": b"",
            "documents": 1 << 40,
        },
    ],
    "segments": [
        {
            "id": 2,
            "salt": 77,
            "base_seq": 1,
            "last_seq": 50,
            "size": 1 << 30,
            "kind": 2,
            "cleaned_stamp": 44,
            "first": 1,
            "stride": 64,
            "bitmap": b"\4\0\xff",
        },
        {
            "id": 8,
            "salt": 1 << 63,
            "base_seq": 51,
            "last_seq": 0,
            "size": 0,
            "kind": 1,
            "cleaned_stamp": -1,
            "first": 1 << 40,
        },
    ],
}
SMALL = MANIFEST | {"collections": [], "segments": []}
OPEN = MANIFEST | {"clean": 0, "checkpoint": 0}
HEADER = 64


@pytest.fixture(autouse=True)
def _no_faults_left():
    yield
    fault_clear()


def seal(payload, *, magic=b"VELMANI1", version=3):
    """Return a manifest with this payload and a valid checksum."""
    checksum = xxhash.xxh3_64_intdigest(payload, (version == 3) << 32 | len(payload))
    header = magic + struct.pack("<IIQ", version, len(payload), checksum)
    return (header if version == 1 else header.ljust(HEADER, b"\0")) + payload


def slot(size, checksum):
    known = struct.pack("<Q", size)
    return known + struct.pack("<Q", xxhash.xxh3_64_intdigest(known, checksum))


def append(data, *entries):
    """Return the file with entries (collection, dropped) appended."""
    (checksum,) = struct.unpack_from("<Q", data, 16)
    for collection, dropped in entries:
        data += manifest_entry(collection, dropped, checksum, len(data))
    return data


def python_payload(m, version=3):
    def string(b):
        return struct.pack("<I", len(b)) + b

    out = m["uuid"] + struct.pack(
        "<QQIIQQqQ",
        m["hash_seed"],
        m["next_segment_id"],
        m["next_collection_id"],
        m["clean"],
        m["sealed_seq"],
        m["durable_seq"],
        m["last_stamp"],
        m["checkpoint"],
    )
    if version > 1:
        out += struct.pack("<Q", m["next_address"])
    out += struct.pack("<I", len(m["collections"]))
    for c in m["collections"]:
        out += struct.pack("<IB", c["id"], c["level"])
        out += string(c["name"]) + string(c["names"]) + string(c["metadata"])
        out += struct.pack("<Q", c["documents"])
    out += struct.pack("<I", len(m["segments"]))
    for s in m["segments"]:
        out += struct.pack(
            "<QQQQQIq",
            s["id"],
            s["salt"],
            s["base_seq"],
            s["last_seq"],
            s["size"],
            s["kind"] + 256 * ("bitmap" in s),
            s["cleaned_stamp"],
        )
        if version > 1:
            out += struct.pack("<Q", s["first"])
        if "bitmap" in s:
            out += struct.pack("<I", s["stride"]) + string(s["bitmap"])
    return out


def changed(**changes):
    """MANIFEST with fields changed: collection_x and segment_x in the first item."""
    m = copy.deepcopy(MANIFEST)
    for name, value in changes.items():
        kind, _, field = name.partition("_")
        if kind in ("collection", "segment"):
            m[kind + "s"][0][field] = value
        else:
            m[name] = value
    return m


def without_addresses(m):
    """Return the manifest as format 1 stores it."""
    return m | {"next_address": 0, "segments": [s | {"first": 0} for s in m["segments"]]}


@pytest.mark.parametrize("manifest", [MANIFEST, SMALL, OPEN])
def test_round_trip_and_bytes(manifest):
    assert manifest_encode(manifest) == seal(python_payload(manifest))
    assert manifest_decode(manifest_encode(manifest)) == manifest
    assert manifest_decode(seal(python_payload(manifest), version=2)) == manifest
    of_format_1 = seal(python_payload(manifest, version=1), version=1)
    assert manifest_decode(of_format_1) == without_addresses(manifest)


USERS, MORE = (
    MANIFEST["collections"][0],
    {
        "id": 7,
        "level": 1,
        "name": b"more",
        "names": NAMES,
        "metadata": b"x",
        "documents": 0,
    },
)


def test_appended_entries():
    data = manifest_encode(OPEN)
    assert manifest_decode(append(data, (MORE, False))) == OPEN | {
        "collections": [*OPEN["collections"], MORE],
        "next_collection_id": 8,
    }
    renamed = USERS | {"name": b"people", "metadata": b""}
    longer = append(
        data, (MORE, False), (renamed, False), (OPEN["collections"][1], True), (MORE, True)
    )
    assert manifest_decode(longer) == OPEN | {"collections": [renamed], "next_collection_id": 8}


def test_torn_entry_is_corruption_only_if_it_was_synced():
    data = manifest_encode(OPEN)
    checksum = struct.unpack_from("<Q", data, 16)[0]
    one = append(data, (MORE, False))
    two = append(one, (USERS, True))
    first, both = manifest_decode(one), manifest_decode(two)
    for known, whole in [(0, data), (len(one) - len(data), one), (len(two) - len(data), two)]:
        for place in (32, 48):
            with_slot = two[:place] + slot(known, checksum) + two[place + 16 :]
            assert manifest_decode(with_slot) == both
            for at in range(len(data), len(two)):
                cut = (
                    with_slot[:at],
                    with_slot[:at] + bytes([with_slot[at] ^ 1]) + with_slot[at + 1 :],
                )
                for damaged in cut:
                    if at < len(whole):
                        with pytest.raises(
                            CorruptionError, match="synced manifest entry is corrupt"
                        ):
                            manifest_decode(damaged)
                    else:
                        assert manifest_decode(damaged) == (OPEN if at < len(one) else first)


@pytest.mark.parametrize(
    ("entry", "why"),
    [
        ((MORE | {"id": 2}, False), "changes a dropped collection"),
        ((MORE, True), "drops an unknown collection"),
        ((MORE | {"level": 4}, False), "consistency level"),
        ((MORE | {"id": 2**32 - 1}, False), "collection id out of range"),
    ],
)
def test_invalid_entry_is_rejected(entry, why):
    data = manifest_encode(OPEN)
    with pytest.raises(CorruptionError, match=why) as caught:
        manifest_decode(append(data, entry))
    assert caught.value.offset == len(data)


def test_every_bit_flip_is_rejected():
    """Except in the slots that record the synced size."""
    data = manifest_encode(MANIFEST)
    for bit in range(len(data) * 8):
        damaged = bytearray(data)
        damaged[bit // 8] ^= 1 << bit % 8
        if 32 <= bit // 8 < HEADER:
            assert manifest_decode(bytes(damaged)) == MANIFEST
            continue
        with pytest.raises(CorruptionError):
            manifest_decode(bytes(damaged))


@pytest.mark.parametrize("version", [1, 2])
def test_change_to_another_valid_version_is_reported_at_the_version(version):
    damaged = bytearray(manifest_encode(MANIFEST))
    damaged[8] = version
    with pytest.raises(CorruptionError) as caught:
        manifest_decode(bytes(damaged))
    assert caught.value.offset == 8


def test_every_truncation_is_rejected_even_with_a_valid_checksum():
    data = manifest_encode(MANIFEST)
    for size in range(len(data)):
        with pytest.raises(CorruptionError):
            manifest_decode(data[:size])
    for size in range(len(data) - HEADER):
        with pytest.raises(CorruptionError) as caught:
            manifest_decode(seal(data[HEADER : HEADER + size]))
        assert HEADER <= caught.value.offset <= HEADER + size


@pytest.mark.parametrize(
    ("data", "offset", "why"),
    [
        (b"", 0, "truncated"),
        (seal(python_payload(SMALL), magic=b"VELMANI2"), 0, "magic"),
        (seal(python_payload(SMALL), version=4), 8, "newer format version"),
        (seal(python_payload(SMALL), version=0), 8, "version is unknown"),
        (
            seal(python_payload(SMALL, version=1), version=1) + b"\0",
            8,
            "does not match its header",
        ),
        (seal(python_payload(SMALL))[:-1], 8, "does not match its header"),
        (seal(python_payload(SMALL))[:-1] + b"\1", 8, "checksum"),
        (seal(python_payload(SMALL)) + b"\0", HEADER + 88, "unexpected data after the manifest"),
        (seal(python_payload(SMALL) + b"\0"), HEADER + 88, "unexpected data after the manifest"),
        (
            seal(python_payload(SMALL)[:-8] + b"\xff" * 4 + bytes(4)),
            HEADER + 80,
            "item count exceeds",
        ),
        (seal(python_payload(SMALL)[:-4] + b"\xff" * 4), HEADER + 84, "item count exceeds"),
    ],
)
def test_errors_report_their_offset(data, offset, why):
    with pytest.raises(CorruptionError, match=why) as caught:
        manifest_decode(data)
    assert caught.value.offset == offset


@pytest.mark.parametrize(
    ("manifest", "why"),
    [
        (changed(clean=2), "unknown flags"),
        (changed(clean=0), "not closed"),
        (changed(next_address=0), "next address"),
        (changed(segment_first=1 << 53), "segment address out of range"),
        (changed(collection_level=4), "consistency level"),
        (changed(collection_id=4), "collection id out of range"),
        (changed(collection_names=NAMES + b"x"), "unexpected data after the field names"),
        (changed(collection_names=NAMES[:-1]), "field names are truncated"),
        (changed(collection_names=NAMES[:7]), "field names are truncated"),
        (changed(collection_names=b"\2" + NAMES[1:]), "begin with number 1"),
        (changed(collection_metadata=bytes((1 << 20) + 1)), "metadata is too large"),
        (changed(segment_id=9), "segment id out of range"),
        (changed(segment_kind=0), "unknown segment type"),
        (changed(segment_kind=5), "unknown segment type"),
        (changed(segment_stride=0), "invalid live bitmap"),
        (changed(segment_size=0), "invalid live bitmap"),
        (changed(segment_size=(1 << 30) + 1), "larger than 1 GiB"),
    ],
)
def test_invalid_manifest_is_neither_written_nor_read(manifest, why):
    with pytest.raises(CorruptionError, match=why):
        manifest_decode(seal(python_payload(manifest)))
    with pytest.raises(ValueError, match="cannot be written"):
        manifest_encode(manifest)


def test_load_store_and_absence(tmp_path):
    assert manifest_load(tmp_path) is None
    manifest_store(tmp_path, MANIFEST)
    manifest_store(tmp_path, SMALL)
    assert manifest_load(tmp_path) == SMALL
    assert [p.name for p in tmp_path.iterdir()] == ["MANIFEST"]


def test_corruption_reports_file_and_offset(tmp_path):
    manifest_store(tmp_path, MANIFEST)
    path = tmp_path / "MANIFEST"
    path.write_bytes(path.read_bytes()[:-1])
    with pytest.raises(CorruptionError, match="does not match its header") as caught:
        manifest_load(tmp_path)
    assert (caught.value.path, caught.value.offset) == (str(path), 8)
    path.write_bytes(b"")
    with pytest.raises(CorruptionError, match="truncated"):
        manifest_load(tmp_path)


@pytest.mark.parametrize("point", ["open", "write", "sync", "rename"])
def test_failed_store_keeps_the_old_manifest(tmp_path, point):
    manifest_store(tmp_path, SMALL)
    fault_set(point, 0, errno.EIO)
    with pytest.raises(StorageError):
        manifest_store(tmp_path, MANIFEST)
    fault_clear()
    assert manifest_load(tmp_path) == SMALL
    assert [p.name for p in tmp_path.iterdir()] == ["MANIFEST"]


@pytest.mark.parametrize("point", ["open", "read"])
def test_failed_load_raises_storage_error(tmp_path, point):
    manifest_store(tmp_path, SMALL)
    fault_set(point, 0, errno.EIO, once=True)
    with pytest.raises(StorageError) as caught:
        manifest_load(tmp_path)
    assert (caught.value.errno, caught.value.filename) == (errno.EIO, str(tmp_path / "MANIFEST"))
    assert manifest_load(tmp_path) == SMALL
