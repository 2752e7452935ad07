"""A ColonyOS server in a thread of this process, and a colony on it."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from http.client import HTTPConnection

from bench.colonyos.client import Client, ErrorReply, Identity
from support.waiting import DEADLINE
from velocity import Config
from velocity.colonyos import Colony, ColonyOSAdapter, Executor, User
from velocity.py.colonyos.server.application import serving
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.thread import in_thread

COLONY, TYPE = "dev", "worker"


def server_thread(adapter, **settings) -> AbstractContextManager[int]:
    """Serve an adapter, and yield the port. A timer runs only if its period is given."""
    periods = {f"{name}_period": 1e6 for name in ("timeout", "cron", "generator", "cleanup")}
    patient = {"request_timeout": DEADLINE, "shutdown_timeout": DEADLINE}
    return in_thread(serving(adapter, ServerSettings(port=0, **periods | patient | settings)))


def connect(port: int) -> Client:
    return Client(HTTPConnection("127.0.0.1", port, timeout=DEADLINE))


def spec(colony=COLONY, executortype=TYPE, conditions=(), **fields) -> dict:
    """A function specification as JSON."""
    where = {"colonyname": colony, "executortype": executortype, **dict(conditions)}
    return {"funcname": "f", "nodename": "f", "conditions": where, **fields}


class Site:
    """A server with the colony COLONY, its owner, the user "user" and the executor "executor"."""

    def __init__(self, adapter, port: int, stack: ExitStack) -> None:
        self.adapter, self.port, self._stack = adapter, port, stack
        self.server_owner = Identity()
        adapter.set_server_id("", self.server_owner.id)
        self.owner = self.add_colony(COLONY)
        self.user = self.add_user("user")
        self.executor = self.add_executor("executor")
        self.call = self.connect().call

    def connect(self) -> Client:
        """Return another connection, which is closed with the site."""
        return self._stack.enter_context(closing(connect(self.port)))

    def add_colony(self, name) -> Identity:
        identity = Identity()
        self.adapter.add_colony(Colony(colonyid=identity.id, name=name))
        return identity

    def add_user(self, name, colony=COLONY) -> Identity:
        identity = Identity()
        self.adapter.add_user(User(colonyname=colony, userid=identity.id, name=name))
        return identity

    def add_executor(self, name, colony=COLONY, approved=True, **fields) -> Identity:
        identity = Identity()
        fields = {"executortype": TYPE, **fields}
        executor = Executor(executorid=identity.id, executorname=name, colonyname=colony, **fields)
        self.adapter.add_executor(executor)
        if approved:
            self.adapter.approve_executor(executor)
        return identity


def status_of(site: Site, identity: Identity, type: str, /, **fields) -> int:
    """Send a message, and return the status of its reply."""
    try:
        site.call(identity, type, **fields)
    except ErrorReply as error:
        return error.status
    return 200


@contextmanager
def open_site(adapter, **settings) -> Iterator[Site]:
    with server_thread(adapter, **settings) as port, ExitStack() as stack:
        yield Site(adapter, port, stack)


@contextmanager
def memory_site() -> Iterator[Site]:
    """A site with its own database, for a fixture that several tests share."""
    with ColonyOSAdapter(Config(storage_mode="memory-only")) as adapter, open_site(adapter) as site:
        yield site
