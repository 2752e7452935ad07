"""A temporary PostgreSQL server that listens only on a Unix socket."""

import glob
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

USER = "postgres"
WAIT = "600"  # seconds for the server to start or stop
# For short statements on data that fits in memory, without a checkpoint during the run.
TUNING = (
    "shared_buffers=1GB",
    "work_mem=64MB",
    "max_wal_size=4GB",
    "random_page_cost=1.1",
    "jit=off",
)


def programs() -> Path:
    """Return the directory of the server's programs. Raise ImportError if there is none."""
    places = [os.path.dirname(each) for each in glob.glob("/usr/lib/postgresql/*/bin/initdb")]
    if found := shutil.which("initdb"):
        places.append(os.path.dirname(os.path.realpath(found)))
    if not places:
        raise ImportError("PostgreSQL's server is not installed")
    return Path(max(places, key=_major_version))


def _major_version(place: str) -> int:
    name = Path(place).parent.name
    return int(name) if name.isdigit() else 0


def version() -> str:
    command = [str(programs() / "postgres"), "--version"]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.split()[2]


@contextmanager
def running(parent: Path, *overrides: str) -> Iterator[str]:
    """Run a server with its data on the file system of *parent*, and yield its connection string.

    Each override has the form NAME=VALUE.
    """
    bin = programs()
    # A separate directory, because a socket path is limited to 107 bytes.
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as sockets,
        tempfile.TemporaryDirectory(prefix="postgres-", dir=_reachable(parent)) as folder,
    ):
        directory = Path(folder)
        user = _owner(directory, sockets)
        settings = {"stdout": subprocess.DEVNULL, "check": True, **user}
        data = directory / "data"
        initial = ["-U", USER, "-A", "trust", "-E", "UTF8", "--locale", "C", "--no-sync"]
        subprocess.run([bin / "initdb", "-D", data, *initial], **settings)
        options = f"-c listen_addresses='' -c unix_socket_directories='{sockets}'"
        options += "".join(f" -c {each}" for each in (*TUNING, *overrides))
        log = directory / "log"
        subprocess.run(
            [bin / "pg_ctl", "-D", data, "-l", log, "-o", options, "-t", WAIT, "start"], **settings
        )
        try:
            yield f"host={sockets} user={USER} dbname=postgres"
        finally:
            subprocess.run(
                [bin / "pg_ctl", "-D", data, "-m", "fast", "-t", WAIT, "stop"], **settings
            )


def _reachable(directory: Path) -> Path:
    """Return the directory, or its nearest ancestor that the server's account can enter."""
    directory = directory.resolve()
    closed = [each for each in (directory, *directory.parents) if not each.stat().st_mode & 0o001]
    if os.geteuid() != 0 or not closed:
        return directory
    if closed[-1].parent.stat().st_dev != directory.stat().st_dev:
        raise PermissionError(
            f"PostgreSQL's account cannot enter {closed[-1]}. Use another directory"
        )
    return closed[-1].parent


def _owner(*directories: str | Path) -> dict[str, object]:
    """As root, hand the directories to another account and return its subprocess options.

    The server cannot run as root. Debian's package creates an account for it, but conda's does not.
    """
    if os.geteuid() != 0:
        return {}
    try:
        account = pwd.getpwnam(USER)
    except KeyError:
        account = pwd.getpwnam("nobody")
    for directory in directories:
        os.chown(directory, account.pw_uid, account.pw_gid)
    return {"user": account.pw_uid, "group": account.pw_gid, "extra_groups": [], "cwd": "/"}
