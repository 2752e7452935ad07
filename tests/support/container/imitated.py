"""A pytest plugin that imitates the files of a cgroup for this process. Nothing enforces them."""

import pytest

from velocity._core.engine import set_memory_limit
from velocity.py.platform import cgroup

MIB = 1 << 20
V1, V2 = "cgroup cgroup rw,cpu,memory", "cgroup2 cgroup2 rw,nsdelegate"


@pytest.fixture
def enter(tmp_path, monkeypatch):
    """Integers in `files` are MiB."""

    def enter(files, groups="0::/", kind=V2, root="/"):
        (tmp_path / "cgroup").write_text(f"{groups}\n")
        (tmp_path / "mountinfo").write_text(
            f"odd - {kind}\n30 20 0:25 / {tmp_path}/pids rw - cgroup cgroup rw,pids\n"
            f"31 20 0:26 {root} {tmp_path}/the\\040mount rw shared:9 - {kind}\n"
        )
        for name, value in files.items():
            path = tmp_path / "the mount" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(value if isinstance(value, str) else f"{value * MIB}\n")
        cgroup.memory_limit.cache_clear()

    monkeypatch.setattr(cgroup, "PROCESS", str(tmp_path))
    yield enter
    set_memory_limit(0, [])
    cgroup.memory_limit.cache_clear()


def statistics(**mebibytes):
    return "".join(f"{name} {value * MIB}\n" for name, value in mebibytes.items())


def using(used, limit=512):
    """The files of a container in which all processes together use that many MiB."""
    counters = statistics(inactive_file=0)
    return {"memory.max": limit, "memory.current": used, "memory.stat": counters}
