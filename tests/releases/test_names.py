"""compact() erases the names of a full dictionary that an earlier release wrote."""

import pytest

import velocity

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("archive", ["format-1/names", "0.1.0/names"], indirect=True)
def test_a_full_dictionary_shrinks_to_the_names_in_use(archive):
    manifest = archive.path / "MANIFEST"
    assert b"n65000" in manifest.read_bytes()
    with velocity.open(archive.path) as db:
        kept = db["wide"]["behind"].to_dict()
        memory = db.stats().memory_usage
        db["wide"].delete("all")
        db.compact()
        assert not any(b"n65000" in file.read_bytes() for file in archive.path.iterdir())
        assert manifest.stat().st_size < 2000
    with velocity.open(archive.path) as db:
        assert db.stats().memory_usage < memory - 3_000_000
        db["wide"].put("again", kept | {"n65000": 1})
        assert db["wide"]["behind"].to_dict() == kept
        assert db["wide"].count({"n0": "with one", "n65599": "without a number"}) == 2
    assert velocity.verify(archive.path).ok
