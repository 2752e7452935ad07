"""A database whose log has malformed documents with valid checksums."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

import velocity
from support.crash.files import image, segments
from velocity import Collection
from velocity._core.testing import storage

UNKNOWN = 0xFFFFFFFF  # the lag of a frame that makes no durability claim


class HostileLog:
    """The files of a database with these field names, to whose log bodies are added directly."""

    def __init__(self, directory: Path, names: Iterable[str], index: str | None = None) -> None:
        self._directory = directory
        with velocity.open(directory / "first", storage_mode="persistent") as db:
            data = db.create_collection("data")
            if index:
                data.create_index([index])
            data.put("names", dict.fromkeys(names, None))
            data.delete("names")
            db.flush()
            self._files = image(directory / "first", directory / "image")
        [path] = segments(self._files)
        self._header, frames, _, _ = storage.walk_segment(path.read_bytes())
        self._frames = [
            (f["seq"], UNKNOWN, [(op["kind"], op["collection"], op["payload"]) for op in f["ops"]])
            for f in frames
        ]
        self._put = self._frames[-1]

    @contextmanager
    def open(self, bodies: Iterable[bytes], mode: str = "persistent") -> Iterator[Collection]:
        """Yield the collection, with one document for each body: d0, d1, ..."""
        seq, _, [(_, collection, _)] = self._put
        puts = [
            (
                storage.OP_PUT,
                collection,
                storage.record_encode(f"d{n}".encode(), body, modified=2**62 + n),
            )
            for n, body in enumerate(bodies)
        ]
        path = image(self._files, self._directory / "opened")
        [log] = segments(path)
        log.write_bytes(
            storage.build_segment(self._header, [*self._frames, (seq + 1, UNKNOWN, puts)])
        )
        with velocity.open(path, storage_mode=mode) as db:
            yield db["data"]
