"""The memory limits of this process's control groups, in cgroup v1 and v2.

A file that is missing, unreadable or malformed sets no limit, so other systems have none.
"""

import os
import re
from collections.abc import Iterator
from functools import cache

from velocity._core.interrupts import reraise_interrupt
from velocity._core.limits import cgroup_used

PROCESS = "/proc/self"
UNLIMITED = 1 << 62  # v1 shows the absence of a limit as 2**63 less a page
LIMIT_MIN = 64 << 20  # budgets do not shrink further


def budget(most: int, divisor: int) -> int:
    """Return `most` bytes, or 1/divisor of the memory limit if that is less."""
    return min(most, memory_limit() // divisor or most)


@cache
def memory_limit() -> int:
    """Return the limit for budgets in bytes, or 0 if there is none. It is read only once."""
    return min((max(limit, LIMIT_MIN) for _, limit in _limits()), default=0)


def machine_memory() -> int:
    """Return the bytes of physical memory."""
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


def memory_usage() -> Iterator[tuple[int, int]]:
    """Yield the unreclaimable bytes and the current limit of each group that has a limit."""
    for group, limit in _limits():
        if (used := cgroup_used(os.fsencode(group))) is not None:
            yield used, limit


def limited_groups() -> list[bytes]:
    """Return the directories of the groups that have a limit."""
    return [os.fsencode(group) for group, _ in _limits()] if memory_limit() else []


def _limits() -> Iterator[tuple[str, int]]:
    """Yield the directory and the limit of each group that limits this process."""
    is_v1, groups = _groups()
    for group in groups:
        if not is_v1:
            found = [_number(_read(f"{group}/memory.{name}")) for name in ("max", "high")]
        elif group != groups[0] and _read(f"{group}/memory.use_hierarchy").strip() == "0":
            return
        else:
            found = [_number(_read(f"{group}/memory.limit_in_bytes"))]
            if group == groups[0]:  # this includes ancestors that are not mounted
                found.append(_statistic(group, "hierarchical_memory_limit"))
        if (limit := min(filter(None, found), default=UNLIMITED)) < UNLIMITED:
            yield group, limit


def _groups() -> tuple[bool, list[str]]:
    """Return whether v1 controls memory, and the directories of the group and its ancestors."""
    paths = {}
    for line in _read(f"{PROCESS}/cgroup").split("\n"):
        controllers, _, path = line.partition(":")[2].partition(":")
        if path:
            paths.update(dict.fromkeys(controllers.split(","), _parts(path)))
    is_v1 = "memory" in paths
    own = paths.get("memory" if is_v1 else "")
    if own is None:
        return is_v1, []
    groups: list[str] = []
    for point, root in _mounts(is_v1).items():
        below = own[len(root) :]  # ".." leads out of the cgroup namespace
        if own[: len(root)] == root and ".." not in below and len(below) >= len(groups):
            groups = [os.path.join(point, *below[:end]) for end in range(len(below), -1, -1)]
    return is_v1, groups


def _mounts(is_v1: bool) -> dict[str, list[str]]:
    """Map each mount point of the hierarchy to the path of the group that it shows."""
    mounts = {}
    for line in _read(f"{PROCESS}/mountinfo").split("\n"):
        mount, _, source = line.partition(" - cgroup " if is_v1 else " - cgroup2 ")
        if source and len(fields := mount.split(" ")) > 4:
            if not is_v1 or "memory" in source.rpartition(" ")[2].split(","):
                mounts[_unescaped(fields[4])] = _parts(_unescaped(fields[3]))
    return mounts


def _unescaped(path: str) -> str:
    if "\\" not in path:  # compiling the pattern would delay every start
        return path
    return re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), path)


def _parts(path: str) -> list[str]:
    return list(filter(None, path.split("/")))


def _statistic(group: str, wanted: str) -> int:
    """Return a counter, or 0 if the group lacks it."""
    lines = (line.partition(" ") for line in _read(f"{group}/memory.stat").split("\n"))
    return next((_number(value) for name, _, value in lines if name == wanted), 0)


def _number(text: str) -> int:
    """Return 0 for anything but a positive number, such as "max"."""
    try:
        return max(int(text), 0)
    except ValueError:
        return 0


def _read(path: str) -> str:
    try:
        with open(path, "rb", buffering=0) as file:
            return os.fsdecode(file.read())
    except OSError as error:
        reraise_interrupt(error)
        return ""
