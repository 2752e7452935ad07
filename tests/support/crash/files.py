"""The files of a data directory: copies as a crash would leave them, and ways to corrupt them."""

import shutil
import struct
from pathlib import Path

from xxhash import xxh3_64_intdigest

from support.waiting import attempts


def image(source: Path, target: Path) -> Path:
    """Copy a data directory that may be open. The copy is what kill -9 would leave.

    If a background thread changes the directory during the copy, the copy is repeated, because a
    kill leaves the state of a single instant.
    """
    for _ in attempts(lambda: f"{source} keeps changing"):
        before = _state(source)
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        try:
            for name in before:
                shutil.copyfile(source / name, target / name)
        except FileNotFoundError:
            continue
        if _state(source) == before:
            return target


def _state(directory: Path) -> dict[str, bytes | None]:
    """Return the file names, and the contents of the manifest."""
    names = sorted(
        path.name for path in directory.iterdir() if path.is_file() and path.name != "LOCK"
    )
    return {n: (directory / n).read_bytes() if n == "MANIFEST" else None for n in names}


def state(directory):
    """Return a value that changes with any write, new file or removed file."""
    found = {}
    for path in [directory, *sorted(directory.iterdir())]:
        at = path.stat()
        data = path.read_bytes() if path.is_file() else b""
        found[path.name] = (at.st_ino, at.st_size, at.st_mtime_ns, at.st_ctime_ns, at.st_mode, data)
    return found


def segments(directory: Path) -> list[Path]:
    return sorted(directory.glob("*.seg"))


def used_size(path: Path) -> int:
    """Return the size without trailing zeros (preallocated space), rounded up to 8 bytes."""
    return (len(path.read_bytes().rstrip(b"\0")) + 7) // 8 * 8


def sealed(data: bytes) -> bytes:
    """Append the checksum that ends RUNS and the header of a run."""
    return data + struct.pack("<Q", xxh3_64_intdigest(data))


def flip(path: Path, offset: int, bit: int = 0) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ (1 << bit)]))


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(data)


def cut(path: Path, size: int) -> None:
    with path.open("r+b") as file:
        file.truncate(size)
