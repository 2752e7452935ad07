"""No store is lost, or left out of the tests."""

from support.releases.archives import RELEASES, STORES, names_in


def test_every_release_has_its_stores():
    counts = {path.name: len(names_in(path.name)) for path in STORES.iterdir() if path.is_dir()}
    assert counts == {"format-1": 15, "0.1.0": 25, "0.2.0": 12, "0.3.0": 16, "0.4.0": 12}
    assert counts.keys() == set(RELEASES)
