"""Finds and unpacks the stores in tests/releases/stores, which must never be changed."""

import json
import tarfile
from fnmatch import fnmatch
from pathlib import Path
from typing import NamedTuple

import pytest

STORES = Path(__file__).parents[2] / "releases" / "stores"
RELEASES = ["format-1", "0.1.0", "0.2.0", "0.3.0", "0.4.0"]  # oldest first
# A store's kind selects its tests. The first pattern that matches its name applies.
KINDS = {
    "backups*": "backups",
    "cluster-*": "cluster",
    "colonyos-server": "colonyos server",
    "colony*": "colonyos adapter",
    "conversation*": "conversation",
    "exports*": "exports",
    "frameworks": "frameworks",
    "mongodb*": "mongodb",
    "queue-exports": "queue exports",
    "queue-rules": "queue rules",
    "queues": "queues",
    "search": "search",
    "storage-backend": "storage backend",
    "typed": "typed",
    "typed-native": "typed native",
    "workflows": "workflows",
    "*": "database",
}
FOREVER = 99 * 365 * 86400  # seconds of the stored leases, delays and TTLs that must not end


class Archive(NamedTuple):
    """The files that a release wrote, and the manifest of what later releases must find."""

    path: Path
    manifest: dict

    def case(self, name: str) -> Archive:
        """Return one of several independent databases in this archive."""
        return Archive(self.path / name, self.manifest["cases"][name]["told"])


def names_in(release: str) -> list[str]:
    return sorted(path.name.removesuffix(".tar.xz") for path in (STORES / release).glob("*.tar.xz"))


def kind_of(name: str) -> str:
    return next(kind for pattern, kind in KINDS.items() if fnmatch(name, pattern))


def each_store(*kinds: str, since: str = RELEASES[0]) -> pytest.MarkDecorator:
    """Parametrize the fixture `archive` with the stores of these kinds."""
    releases = RELEASES[RELEASES.index(since) :]
    stores = [
        f"{release}/{name}"
        for release in releases
        for name in names_in(release)
        if kind_of(name) in kinds
    ]
    assert stores, f"there are no stores of the kinds {kinds}"
    return pytest.mark.parametrize("archive", stores, indirect=True)


def unpack(store: str, directory: Path) -> Archive:
    with tarfile.open(STORES / f"{store}.tar.xz") as file:
        file.extractall(directory)
    manifest = json.loads((directory / "manifest.json").read_bytes())
    return Archive(directory / "data", manifest)
