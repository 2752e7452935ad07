"""The ways to set up a database and get a handle of it. All servers run in this process.

Each takes the settings of velocity.open, and keeps its servers running while it is entered.
"""

import contextlib
import hashlib
import re
import tempfile
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

import pytest

import velocity
import velocity.aio
from support.access import hashed
from support.awaiting import Awaiting
from support.cluster.clusters import free_ports
from support.waiting import DEADLINE, eventually
from velocity.py.aio.database import _opens
from velocity.py.api.methods import METHODS, Access
from velocity.py.api.queue.catalog import LOCKS
from velocity.py.shared.guest import SharedBackend, SharedPool, anchored

TESTS = Path(__file__).parents[1]
RUN = uuid.uuid4()  # temporary paths recur in later runs, but {name} must not
TIMEOUT = 600  # seconds: three nodes share an interpreter, and many tests the machine


class Host(contextlib.AbstractContextManager):
    """A server, an owner or a node: a database that runs beside the test's handle."""

    def __init__(self, settings, serve=lambda db: None):
        self._settings, self._serve = settings, serve
        self._start()

    def _start(self):
        with contextlib.ExitStack() as unless_serving:
            self.db = unless_serving.enter_context(velocity.open(**self._settings))
            self._serve(self.db)
            unless_serving.pop_all()

    def restart(self):
        self.db.close()
        self._start()

    def __exit__(self, *error):
        self.db.close()


@dataclass
class Endpoint:
    """How to get a handle of a database whose servers, if it has any, are running."""

    open: Callable[[], velocity.VelocityDB]
    open_async: Callable[[], Any]
    has_servers: bool = False
    host: Host | None = None  # the one that serves the handle, if another database does
    peers: list[Host] = field(default_factory=list)  # the other nodes of a cluster

    @property
    def owner(self) -> velocity.VelocityDB | None:
        return self.host and self.host.db


def by_opening(settings) -> Endpoint:
    return Endpoint(partial(velocity.open, **settings), partial(velocity.aio.open, **settings))


def by_connecting(address, host=None, **options) -> Endpoint:
    return Endpoint(
        partial(velocity.connect, address, **options),
        partial(velocity.aio.connect, address, **options),
        has_servers=host is not None,
        host=host,
    )


@contextlib.contextmanager
def embedded(settings, **more) -> Iterator[Endpoint]:
    yield by_opening(settings | more)


def traced(settings):
    pytest.importorskip("opentelemetry.trace")
    return embedded(settings, tracing=True)


@contextlib.contextmanager
def client(address, settings, tls=None, **options) -> Iterator[Endpoint]:
    with Host(settings, lambda db: velocity.serve(db, address, tls=tls)) as host:
        yield by_connecting(address, host, default=host.db.config.default, tls=tls, **options)


@contextlib.contextmanager
def served(settings) -> Iterator[Endpoint]:
    """Over a Unix socket, where most calls use a mailbox instead of the server thread."""
    with tempfile.TemporaryDirectory() as path, client(f"unix:{path}/socket", settings) as endpoint:
        yield endpoint


def tcp(settings, **options):
    return client(f"127.0.0.1:{free_ports(1)[0]}", settings, timeout=DEADLINE, **options)


def tls(settings):
    files = (TESTS / "served/certificates" / name for name in ("ca.pem", "node.pem", "node.key"))
    return tcp(settings, tls=velocity.TLSConfig(*files))


@cache
def limited_grant() -> velocity.Grant:
    """A grant lists its collections, so this one lists every short string of the suite."""
    files = [
        file
        for name in ("conditions", "conformance", "support")
        for file in (TESTS / name).rglob("*.py")
    ]
    text = "".join(file.read_text(encoding="utf-8") for file in files)
    names = sorted({*re.findall(r'"(\w{1,16})"', text), LOCKS})
    return velocity.Grant("read-write", token_hashes=[hashed("limited")], collections=names)


ADMINISTRATION = [
    *(name for name, method in METHODS.items() if method.access is Access.ADMIN and method.wire),
    *("calls", "slow_queries", "stats"),
]


@contextlib.contextmanager
def role(settings) -> Iterator[Endpoint]:
    """A client that may write some collections. The owner makes the calls that need more."""

    def administer(name, *args, **kwargs):
        return getattr(endpoint.owner, name)(*args, **kwargs)

    def connect():
        db = endpoint.open()
        vars(db).update({name: partial(administer, name) for name in ADMINISTRATION})
        return db

    with tcp(settings | {"access": [limited_grant()]}, token="limited") as endpoint:
        yield replace(endpoint, open=connect, open_async=_opens(connect))


@contextlib.contextmanager
def awaited(deploy, settings) -> Iterator[Endpoint]:
    """The asyncio handle of another deployment, behind the synchronous API."""
    with deploy(settings) as endpoint, contextlib.closing(Awaiting()) as layer:
        yield replace(endpoint, open=partial(layer.run, endpoint.open_async), has_servers=True)


@contextlib.contextmanager
def shared(settings) -> Iterator[Endpoint]:
    """The handle of a process that does not own the directory. The owner is this process."""
    if settings.get("read_only"):
        yield by_opening(settings)
        return
    with Host({"share": True} | settings) as host:
        # In the owner's process, open() would return a second handle of the owner.
        def guest():
            pool = SharedPool(anchored(host.db.config))
            return velocity.VelocityDB(backend=SharedBackend(host.db.config, pool))

        yield Endpoint(guest, _opens(guest), has_servers=True, host=host)


@contextlib.contextmanager
def short_elections() -> Iterator[None]:
    """Waiting for the first leader would otherwise take most of a test's time."""
    from velocity.py.cluster.raft.timing import Timing  # requires pysyncobj

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Timing, "election_timeout", 0.16)  # pysyncobj requires over three heartbeats
        patch.setattr(Timing, "election_timeout_max", 0.3)
        yield


@contextlib.contextmanager
def node(level, settings, as_client=False) -> Iterator[Endpoint]:
    """One of three nodes, or its client. Collections have the consistency level by default."""
    if settings.get("read_only"):
        yield by_opening(settings)
        return
    addresses = {f"n{n}": f"127.0.0.1:{port}" for n, port in enumerate(free_ports(3), 1)}
    directory = Path(settings["data_dir"])

    def settings_of(name, data_dir):
        peers = {other: address for other, address in addresses.items() if other != name}
        return settings | {
            "data_dir": str(data_dir),
            "cluster": velocity.ClusterConfig(name, addresses[name], peers),
            "default_consistency": level,
            "timeout": TIMEOUT,
        }

    def start():
        with short_elections(), contextlib.ExitStack() as unless_elected:
            db = unless_elected.enter_context(velocity.open(**settings_of("n1", directory)))
            eventually(db.cluster.leader)
            unless_elected.pop_all()
        return db

    with contextlib.ExitStack() as hosts:
        with short_elections():
            peers = [
                hosts.enter_context(Host(settings_of(name, directory.with_name(name))))
                for name in ("n2", "n3")
            ]
            endpoint = Endpoint(start, _opens(start), has_servers=True)
            if as_client:
                host = hosts.enter_context(Host(settings_of("n1", directory)))
                eventually(host.db.cluster.leader)
                default = host.db.config.default
                endpoint = by_connecting(addresses["n1"], host, timeout=TIMEOUT, default=default)
        yield replace(endpoint, peers=peers)


def url_for(template, path) -> str:
    name = "test_" + hashlib.sha256(f"{RUN} {path}".encode()).hexdigest()[:16]
    return template.replace("{path}", str(path)).replace("{name}", name)


@contextlib.contextmanager
def by_url(template, settings, **options) -> Iterator[Endpoint]:
    """Of the settings, connect() takes only `default`."""
    url = url_for(template, settings.get("data_dir", ""))
    yield by_connecting(url, default=settings.get("default"), **options)
