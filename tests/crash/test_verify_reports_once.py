"""verify reports one corruption as one error, even if later frames and runs depend on the lost
data.
"""

import pytest

import velocity
from support.crash.files import image


def filled(path):
    db = velocity.open(path, storage_mode="persistent")
    users = db.create_collection("users")
    for n in range(100):
        users.put(f"u{n}", {"n": n, "text": "x" * 50})
    db.flush()
    return db


def flip_middle_of_a_segment(path):
    (segment,) = path.glob("*.seg")
    data = bytearray(segment.read_bytes())
    data[data.index(b"u50")] ^= 1
    segment.write_bytes(data)
    return segment


def assert_reported_once(path, segment):
    report = velocity.verify(path)
    assert not report.ok
    (error,) = report.errors
    assert error.startswith(f"{segment} offset ")


def test_corruption_in_the_active_segment_is_reported_once(tmp_path):
    db = filled(tmp_path / "d")
    image(tmp_path / "d", tmp_path / "copy")
    db.close()
    assert_reported_once(tmp_path / "copy", flip_middle_of_a_segment(tmp_path / "copy"))


@pytest.mark.parametrize("damage", ["flip", "cut", "remove"])
def test_corruption_in_a_sealed_segment_is_reported_once(damage, tmp_path):
    filled(tmp_path / "d").close()
    assert (tmp_path / "d" / "RUNS").exists()
    (segment,) = (tmp_path / "d").glob("*.seg")
    if damage == "flip":
        flip_middle_of_a_segment(tmp_path / "d")
    elif damage == "cut":
        segment.write_bytes(segment.read_bytes()[:-100])
    else:
        segment.unlink()
    assert_reported_once(tmp_path / "d", segment)
