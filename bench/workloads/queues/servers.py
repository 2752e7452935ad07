"""The processes that hold a queue for others: a shared owner, and Redis.

Both write each change to their log before they reply, without fsync.
"""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

from bench.harness.processes import python_process, read_line

QUEUE = "jobs"
OWNER = f"""
import sys, velocity
with velocity.from_url(sys.argv[1]) as db:
    db.queue("{QUEUE}")
    print("ready", flush=True)
    sys.stdin.read()
"""


def shared_url(directory: Path) -> str:
    return f"velocity://{quote(str(directory))}?storage_mode=persistent"


@contextmanager
def shared_owner(directory: Path) -> Iterator[int]:
    """Run the owner of a new database, and yield its process id."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with python_process("-c", OWNER, shared_url(directory), **pipes) as owner:
        read_line(owner)
        yield owner.pid


@contextmanager
def redis_server(directory: Path) -> Iterator[tuple[Any, str]]:
    """Run Redis in a new directory, and yield its peer and the path of its Unix socket."""
    from bench.peers.redis import Redis

    directory.mkdir()
    # A separate directory, because a socket path is limited to 107 bytes.
    with tempfile.TemporaryDirectory() as folder:
        socket, settings = f"{folder}/redis.sock", ("--appendonly", "yes", "--appendfsync", "no")
        with closing(Redis(directory, *settings, socket=socket)) as peer:
            yield peer, socket
