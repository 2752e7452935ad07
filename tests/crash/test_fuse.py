"""Ownership on a real FUSE mount, which keeps unlinked files under hidden names while open."""

import shutil
import subprocess
from contextlib import ExitStack

import pytest

from support.owners.contender import Contender, stored_ids
from support.preload import without_sanitizer
from support.waiting import DEADLINE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not shutil.which("bindfs"), reason="bindfs is not installed"),
]


@pytest.fixture
def path(tmp_path):
    backing, mount = tmp_path / "backing", tmp_path / "mount"
    backing.mkdir()
    mount.mkdir()
    plain = without_sanitizer()
    command = ["bindfs", "--no-allow-other", backing, mount]
    if subprocess.run(command, env=plain, timeout=DEADLINE).returncode:
        pytest.skip("cannot mount FUSE on this machine")
    yield mount / "data"
    subprocess.run(["fusermount", "-uz", mount], env=plain, check=True, timeout=DEADLINE)


@pytest.mark.parametrize("closes", [True, False])
def test_reader_of_a_removed_segment_does_not_keep_the_next_owner_out(path, closes):
    with ExitStack() as stack:
        owner = Contender()
        stack.callback(owner.kill)
        owner.own(path)("put('a'), put('a'), db.flush()")
        segment = min(path.glob("*.seg"))
        stack.enter_context(segment.open("rb"))
        owner("db.compact()")
        assert not segment.exists()
        if closes:
            owner("close()")
        owner.kill()
        assert stored_ids(path) == {"a"}
        assert not (path / ".owner").exists()
