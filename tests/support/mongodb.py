"""The sharded MongoDB cluster that tests share.

`python -m support.mongodb COMMAND...` starts one, and runs a command with its address in
ADDRESS_VARIABLE.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import uuid

import pymongo

import velocity
from examples.sharded.servers import Servers

ADDRESS_VARIABLE = "VELOCITY_TEST_MONGODB"
TIMEOUT = 120  # seconds, of velocity.connect: the machine may be busy


def new_servers(*parameters) -> Servers:
    """The files are where those of the other tests are, which is in memory if possible."""
    return Servers(parameters, os.environ.get("PYTEST_DEBUG_TEMPROOT"))


def shared_address() -> str:
    return os.environ[ADDRESS_VARIABLE]


@contextlib.contextmanager
def new_database(address=None):
    """Yield the URL of a database that is dropped afterwards."""
    url = f"mongodb://{address or shared_address()}/test_{uuid.uuid4().hex[:16]}"
    try:
        yield url
    finally:
        drop_database(url)


def drop_database(url) -> None:
    with pymongo.MongoClient(url, timeoutMS=1000 * TIMEOUT) as client:
        client.drop_database(client.get_default_database())


def connect_impatiently(url):
    """Connect with the shortest timeout that the machine allows."""
    for timeout in (1, 2, 4, 8, 16):
        with contextlib.suppress(velocity.UnavailableError):
            return velocity.connect(url, timeout=timeout)
    return velocity.connect(url, timeout=TIMEOUT)


def everything_in(error) -> str:
    """The text of an error and of all that it is chained to, even if a traceback hides them."""
    if error is None:
        return ""
    return f"{error} {error!r} {everything_in(error.__cause__)} {everything_in(error.__context__)}"


def main() -> int:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with new_servers() as servers:
        env = os.environ | {ADDRESS_VARIABLE: servers.sharded_cluster()}
        return subprocess.call(sys.argv[1:], env=env)  # no deadline: each test has its own


if __name__ == "__main__":
    sys.exit(main())
