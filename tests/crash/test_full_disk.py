"""On a small disk, overwrites wait for compaction, and writes that cannot fit fail at once."""

import errno
import os
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.backends import DURABLE
from support.waiting import DEADLINE
from velocity._core import engine

FULL = Path(__file__).with_name("full_disk.py")
SHARED = Path(__file__).with_name("shared_disk.py")
EMPTIED = Path(__file__).with_name("emptied_disk.py")
LARGE = Path(__file__).with_name("large_segments.py")
SNAPSHOTS = Path(__file__).with_name("snapshots_on_full_disk.py")
QUEUE = Path(__file__).with_name("full_queue.py")


class SmallDisk:
    """Growing the log fails while the files of a directory take more than `size` bytes."""

    def __init__(self, directory: Path, size: int) -> None:
        self._directory, self._size = directory, size
        self.met = 0

    def __enter__(self) -> SmallDisk:
        engine.file_watch(self._called)
        return self

    def __exit__(self, *_: object) -> None:
        engine.file_watch(None)
        engine.fault_clear()

    def _called(self, point: str, path: str, to: str | None, done: bool, error: int) -> None:
        self.met += done and error == errno.ENOSPC
        if not done or point not in ("allocate", "write", "truncate", "remove"):
            return
        used = 0
        for file in self._directory.iterdir():
            try:
                used += file.stat().st_blocks * 512
            except FileNotFoundError:
                continue
        if used > self._size:
            engine.fault_set("allocate", 0, errno.ENOSPC)
        else:
            engine.fault_clear()


@pytest.fixture
def small_segments():
    engine.segment_size_set(256 << 10)
    yield
    engine.segment_size_set(0)


@pytest.mark.slow
@pytest.mark.parametrize("batch", [1, 20])
@pytest.mark.parametrize(
    ("mode", "sync"), [("memory-first", False), ("persistent", True), ("persistent", False)]
)
def test_overwriting_waits_for_compaction(mode, sync, batch, tmp_path, small_segments):
    settings = {"storage_mode": mode, "sync_writes": sync, "flush_interval": 10}
    with velocity.open(tmp_path, **settings) as db, SmallDisk(tmp_path, 3 << 20) as disk:
        users = db.create_collection("users")
        for n in range(0, 2000, batch):
            users.put_many((f"u{i % 50}", {"n": i, "x": bytes(5000)}) for i in range(n, n + batch))
        assert disk.met  # the disk was full, but no write failed
        assert db.health().checks["disk"] == "ok"
    with velocity.open(tmp_path, storage_mode=mode) as db:
        assert sorted(doc["n"] for doc in db["users"].scan()) == list(range(1950, 2000))


MOUNTS = {
    "tmpfs": "mount -t tmpfs -o size=12m none /mnt",
    # ext4 reserves some of the blocks that it reports as free for root.
    "ext4": "truncate -s 16M $IMAGE && mkfs.ext4 -q -b 1024 -m 5 $IMAGE && mount -o loop $IMAGE /mnt",
}


@pytest.mark.parametrize(
    ("system", "mode"),
    [("tmpfs", "memory-first"), ("tmpfs", "persistent"), ("ext4", "persistent")],
)
def test_a_file_system_full_of_live_documents(system, mode, tmp_path):
    run_on_small_disk(system, tmp_path, FULL, "/mnt/data", mode)


@pytest.mark.slow
@pytest.mark.parametrize("mode", DURABLE)
@pytest.mark.parametrize(
    "scenario", ["reopened", "tiny", "served", "dropped", "thinned", "oversized", "indexed"]
)
def test_a_file_system_that_another_program_fills(scenario, mode, tmp_path):
    run_on_small_disk("tmpfs", tmp_path, SHARED, scenario, mode)


def test_a_full_file_system_revokes_snapshots_and_fails_no_write(tmp_path):
    run_on_small_disk("tmpfs", tmp_path, SNAPSHOTS)


@pytest.mark.slow
def test_a_full_text_index_on_a_full_file_system(tmp_path):
    pytest.importorskip("tantivy")
    run_on_small_disk("tmpfs", tmp_path, SHARED, "searched", "persistent")


@pytest.mark.slow
@pytest.mark.parametrize(("system", "mode"), [("tmpfs", "memory-first"), ("ext4", "persistent")])
@pytest.mark.parametrize(
    "scenario",
    [
        *("large", "small", "interleaved", "compressed", "one_batch", "workers"),
        *("upgraded", "incomplete", "watched", "exhausted"),
    ],
)
def test_a_queue_is_drained_on_a_full_file_system(scenario, system, mode, tmp_path):
    run_on_small_disk(system, tmp_path, QUEUE, scenario, mode)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "mode", "size"),
    [("tmpfs", "memory-first", 10), ("tmpfs", "persistent", 300), ("ext4", "hybrid", 2000)],
)
@pytest.mark.parametrize("scenario", ["expired", "compacted", "deleted", "cleared", "watched"])
def test_a_full_file_system_can_be_emptied(scenario, system, mode, size, tmp_path):
    run_on_small_disk(system, tmp_path, EMPTIED, scenario, mode, str(size))


@pytest.mark.slow
@pytest.mark.parametrize(("system", "mode"), [("tmpfs", "memory-first"), ("ext4", "persistent")])
@pytest.mark.parametrize(
    "scenario", ["deleted", "restarted", "expired", "recovered", "corrupt", "followed", "dropped"]
)
def test_segments_larger_than_the_reserve_can_be_emptied(scenario, system, mode, tmp_path):
    run_on_small_disk(system, tmp_path, LARGE, scenario, mode)


@pytest.mark.parametrize("change", ["removed", "sparse"])
def test_opening_restores_the_reserve(change, tmp_path):
    with velocity.open(tmp_path) as db:
        db.create_collection("users").put("a", {})
    reserve = tmp_path / "RESERVE"
    assert reserve.stat().st_size == 24 << 10
    reserve.unlink()
    if change == "sparse":
        reserve.touch()
        os.truncate(reserve, 24 << 10)
    with velocity.open(tmp_path):
        assert reserve.stat().st_blocks * 512 >= 24 << 10


def run_on_small_disk(system, tmp_path, *arguments):
    inside = ["unshare", "--mount", "sh", "-c", f'{MOUNTS[system]} && exec "$@"', "sh"]
    if system == "tmpfs":
        inside[1:1] = ["--user", "--map-root-user"]
    path = {"PYTHONPATH": os.pathsep.join(sys.path), "IMAGE": str(tmp_path / "image")}
    environment = {**os.environ, **path}
    if (
        not sys.platform.startswith("linux")
        or subprocess.run(
            [*inside, "true"], env=environment, capture_output=True, timeout=DEADLINE
        ).returncode
    ):
        pytest.skip("cannot mount a small file system on this machine")
    subprocess.run(
        [*inside, sys.executable, *arguments],
        check=True,
        env=environment,
        timeout=DEADLINE,
    )
