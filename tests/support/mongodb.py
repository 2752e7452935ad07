"""The sharded MongoDB cluster that tests share.

`python -m support.mongodb COMMAND...` starts one, and runs a command with its address in
ADDRESS_VARIABLE. With `--logins` first, it starts a replica set that requires a login instead.
"""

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


class ServersWithLogins(Servers):
    """A deployment with the users "root" and "app", who has the role readWrite on all databases.

    Each user's password is their name.
    """

    def __init__(self) -> None:
        super().__init__(root=os.environ.get("PYTEST_DEBUG_TEMPROOT"))
        self._key = self.directory / "key"
        self._key.write_text("sharedsecret")
        self._key.chmod(0o600)
        self._root: dict[int, dict[str, str]] = {}

    def start(self, program, *options) -> int:
        port = super().start(program, *options, f"--keyFile={self._key}")
        if program == "mongos":
            self._router = port
        return port

    def client(self, port, **options):
        if port == getattr(self, "_router", None) and not self._root:
            self._add_users(port)  # adding the shards requires a login
        return super().client(port, **self._root.get(port, {}), **options)

    def single_member(self) -> str:
        """Start a replica set, and return its address."""
        [port] = self.replica_set("rs")
        self._add_users(port)
        return f"127.0.0.1:{port}"

    def _add_users(self, port) -> None:
        with super().client(port) as client:
            client.admin.command("createUser", "root", pwd="root", roles=["root"])
        self._root[port] = {"username": "root", "password": "root"}
        with self.client(port) as client:
            client.admin.command("createUser", "app", pwd="app", roles=["readWriteAnyDatabase"])


def as_user(url: str, user: str, source: str = "admin") -> str:
    """Add the login of a user of `ServersWithLogins`, who is defined in the database `source`."""
    return url.replace("://", f"://{user}:{user}@") + f"?authSource={source}"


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
    has_logins = sys.argv[1] == "--logins"
    command = sys.argv[2:] if has_logins else sys.argv[1:]
    with ServersWithLogins() if has_logins else new_servers() as servers:
        address = servers.single_member() if has_logins else servers.sharded_cluster()
        env = os.environ | {ADDRESS_VARIABLE: address}
        return subprocess.call(command, env=env)  # no deadline: each test has its own


if __name__ == "__main__":
    sys.exit(main())
