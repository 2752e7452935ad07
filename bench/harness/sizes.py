"""Measures private memory and disk usage."""

from pathlib import Path


def _status(path: Path) -> dict[str, str]:
    try:
        return dict(line.split(":", 1) for line in path.read_text().splitlines())
    except FileNotFoundError, ProcessLookupError:  # the process has exited
        return {}


def _anonymous(status: dict[str, str]) -> int:
    return int(status.get("RssAnon", "0").split()[0]) * 1024


def private_bytes() -> int:
    """Return this process's anonymous memory, without the mapped files that the kernel can drop."""
    return _anonymous(_status(Path("/proc/self/status")))


def disk_bytes(directory: Path) -> int:
    """Return the allocated size of all files. Files may be deleted concurrently."""
    total = 0
    for path in directory.rglob("*"):
        try:
            total += path.stat().st_blocks * 512 if path.is_file() else 0
        except FileNotFoundError:
            continue
    return total
