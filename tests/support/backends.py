"""The backends that `--backend` selects: the deployment of each, and what it offers.

A test lists its requirements with `@pytest.mark.needs(...)`. They are capabilities, which a backend
reports in `db.capabilities`, or traits of the way the tests set it up.
"""

import contextlib
import os
import sysconfig
import tempfile
import weakref
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path

import pytest

import velocity
import velocity.aio
from support.deployments import (
    Endpoint,
    awaited,
    by_url,
    embedded,
    node,
    role,
    served,
    shared,
    tcp,
    tls,
    traced,
    url_for,
)
from velocity._core.engine import CollectionBase
from velocity.py.aio.database import _opens
from velocity.py.rpc.session import handle_of

CAPABILITIES = {
    "atomic": "compare_and_swap, find_one_and_*, pop and transactions",
    "backup": "backups",
    "change_count": "Collection.change_count",
    "explain": "explain()",
    "long_batches": "batches without a time limit",
    "native_types": "collections with native types",
    "queries_in_transactions": "scans and queries in transactions",
    "search": "full-text search",
    "snapshots": "db.snapshot()",
    "unique_indexes": "unique indexes",
    "watch": "change streams",
    "writable": "writes",
}
TRAITS = {
    "direct_writes": "writes that the calling thread applies, without a server or a Raft log",
    "counted_retries": "writes by filter that lock nothing, and give up after 100 attempts",
    "directory": "a data directory with the files of one engine and nothing else",
    "full_size": "documents that use all of the 16 MiB, without space for the backend's metadata",
    "internals": "a handle of the embedded engine, for its private interface",
    "large_writes": "writes larger than a Raft message",
    "live_scans": "scans that notice the expiry of documents that they have read ahead",
    "no_outbox": "an engine that keeps and reads no documents on behalf of other replicas",
    "ordered_batches": "events of a batch with one sequence number, in the order of its writes",
    "queue_rules": "queues with stored settings, keys, replacements, pauses and schedules",
    "same_process": "a handle that is not a client of a server",
    "sequence_numbers": "stats().sequence as the sequence number of the last write",
    "single_node": "a database that is not replicated",
    "timely_expiry": "expiry events within about a second",
    "unshared": "a data directory without the files that share=True adds",
    "storage_primitives": "a subclass of StorageBackend",
}
# Every backend has these, unless a way in or a condition takes them away.
USUAL = {
    "all_permissions": "a client that may use any collection and administer the database",
    "cached_plans": "cached query plans that apply from one call to the next",
    "history": "a log that is not compacted between calls",
    "lasting_handles": "a database that is not reopened between calls, so handles keep their state",
    "pipeline_outputs": "$out and $merge to any collection",
    "stats": "statistics that count only the test's collections and documents",
    "sole_writer": "a database in which only the test writes",
    "space": "memory and disk space for large calls, and for indirect writes",
    "synchronous_api": "calls that run at once, in the caller's thread",
}
NEEDS = CAPABILITIES | TRAITS | USUAL

# "hybrid" is omitted, because it differs from "persistent" only in what it caches after opening.
MODES = ("memory-only", "memory-first", "persistent")
DURABLE = MODES[1:]
DEFAULT_MODE = "memory-first"


@dataclass(frozen=True)
class Backend:
    """deploy: takes the settings of velocity.open, and keeps the servers running while entered.

    discard: takes a data directory, and removes the data that is stored elsewhere in its place.
    """

    name: str
    deploy: Callable[[dict], contextlib.AbstractContextManager[Endpoint]] = field(repr=False)
    lacks: frozenset[str] = frozenset()
    modes: tuple[str, ...] = MODES
    has_engine: bool = True  # the embedded engine stores its documents
    api_only: bool = False  # it runs the tests of the public API, but not those of tests/embedded
    discard: Callable[[Path], None] = field(default=lambda path: None, repr=False)


IS_WHEEL = not (Path(velocity.__file__).parent / "_core/core.pxd").exists()
# tantivy lacks builds for some targets of our wheels, and for free-threaded interpreters.
MISSING = frozenset({"search"} if IS_WHEEL or sysconfig.get_config_var("Py_GIL_DISABLED") else ())
CLIENT_LACKS = MISSING | {"direct_writes", "internals", "live_scans", "same_process"}
ASYNCIO_LACKS = MISSING | {"direct_writes", "internals", "synchronous_api"}
NODE_LACKS = MISSING | {
    "directory",
    "internals",
    "live_scans",
    "pipeline_outputs",
    "sequence_numbers",
    "single_node",
}
LEVEL_LACKS = {
    "local": MISSING | {"directory", "internals", "single_node", "snapshots"},
    "strong": NODE_LACKS | {"direct_writes", "large_writes"},
    "quorum": NODE_LACKS | {"direct_writes", "large_writes"},
    "eventual": NODE_LACKS
    | {"atomic", "no_outbox", "queries_in_transactions", "queue_rules", "unique_indexes"}
    | {"full_size", "snapshots"},
}
BACKENDS = {
    backend.name: replace(backend, lacks=backend.lacks | {"storage_primitives"})
    for backend in (
        Backend("embedded", embedded, MISSING),
        Backend("traced", traced, MISSING | {"internals"}),
        Backend("served", served, CLIENT_LACKS),
        Backend("tcp", tcp, CLIENT_LACKS, api_only=True),
        Backend("tls", tls, CLIENT_LACKS, api_only=True),
        Backend("role", role, CLIENT_LACKS | {"all_permissions"}, api_only=True),
        Backend("asyncio", partial(awaited, embedded), ASYNCIO_LACKS, api_only=True),
        Backend("asyncio-tcp", partial(awaited, tcp), ASYNCIO_LACKS | CLIENT_LACKS, api_only=True),
        Backend("shared", shared, CLIENT_LACKS | {"unshared"}, DURABLE),
        *(
            Backend(level, partial(node, level), lacks, ("persistent",))
            for level, lacks in LEVEL_LACKS.items()
        ),
        *(
            Backend(
                f"{level}-client",
                partial(node, level, as_client=True),
                lacks | CLIENT_LACKS,
                ("persistent",),
            )
            for level, lacks in LEVEL_LACKS.items()
        ),
    )
}
EMBEDDED = BACKENDS["embedded"]
# The second keeps each collection on one shard. The third has only the role readWrite, and
# requires `python -m support.mongodb --logins`.
MONGODB = ("mongodb", "mongodb-unsharded", "mongodb-read-write")
MONGODB_TRAITS = {"direct_writes", "live_scans", "no_outbox", "queue_rules"}
NAMES = (*BACKENDS, "sqlite", *MONGODB)


def url_backend(url: str) -> Backend:
    """Connects once, to read the capabilities and the traits that can be observed."""
    with (
        tempfile.TemporaryDirectory() as directory,
        by_url(url, {"data_dir": f"{directory}/data"}) as endpoint,
        endpoint.open() as db,
    ):
        lacks = {name for name in CAPABILITIES if not getattr(db.capabilities, name)}
        lacks |= TRAITS.keys() - {"full_size", "large_writes"}
        if isinstance(db._backend, velocity.backend.StorageBackend):
            lacks.remove("storage_primitives")
    durable = "{path}" in url or "{name}" in url
    return Backend(
        url.partition("://")[0],
        partial(by_url, url),
        MISSING | lacks,
        ("persistent" if durable else "memory-only",),
        has_engine=False,
        api_only=True,
    )


def mongodb_backend(name: str) -> Backend:
    """A database for each test, in the cluster of support.mongodb."""
    from support import mongodb  # requires pymongo

    if mongodb.ADDRESS_VARIABLE not in os.environ:
        raise pytest.UsageError(
            f"--backend {name} requires a MongoDB cluster. Run make test-sharded, or set "
            f"{mongodb.ADDRESS_VARIABLE} to the host:port of a mongos"
        )
    template = as_root = f"mongodb://{mongodb.shared_address()}/{{name}}"
    if name == "mongodb-read-write":
        template, as_root = mongodb.as_user(template, "app"), mongodb.as_user(template, "root")

    @contextlib.contextmanager
    def deploy(settings):
        with by_url(template, settings, timeout=mongodb.TIMEOUT) as endpoint:

            def open_unsharded():
                db = endpoint.open()
                db._backend.add_entry = partial(db._backend.definitions.create, sharded=False)
                return db

            is_unsharded = name == "mongodb-unsharded"
            yield Endpoint(open_unsharded, _opens(open_unsharded)) if is_unsharded else endpoint

    observed = url_backend(template)
    return replace(
        observed,
        name=name,
        deploy=deploy,
        lacks=observed.lacks - MONGODB_TRAITS | {"full_size"},
        discard=lambda path: mongodb.drop_database(url_for(as_root, path)),
    )


@cache
def backend_named(name: str) -> Backend:
    if name in BACKENDS:
        return BACKENDS[name]
    if name == "sqlite":
        from examples.sqlite_backend.velocity_sqlite import SQLiteBackend

        velocity.backend.register_backend("sqlite", SQLiteBackend)
        return url_backend("sqlite://{path}")
    if name in MONGODB:
        return mongodb_backend(name)
    if "://" in name:
        try:
            return url_backend(name)
        except velocity.ConfigError as error:
            raise pytest.UsageError(f"--backend: {error}") from error
    raise pytest.UsageError(f"--backend: expected a URL or one of {', '.join(NAMES)}")


def cases(names, **needing):
    """Parameters for these names. Each keyword is a need, and lists the names that have it."""
    unknown = {name for some in needing.values() for name in some} - set(names)
    assert not unknown, f"no such cases: {unknown}"
    return [
        pytest.param(
            name, marks=[pytest.mark.needs(n) for n, some in needing.items() if name in some]
        )
        for name in names
    ]


# The open clients, each with the database that serves it, and the open nodes, with None.
OWNERS = weakref.WeakKeyDictionary()


def engine_collection(collection):
    """The embedded collection that stores this one's documents, for the engine's private interface."""
    if isinstance(collection, CollectionBase):
        return collection
    name = collection.name
    for db, owner in OWNERS.items():
        if name in db and db[name] is collection:
            owner = db if owner is None else owner
            if isinstance(owner[name], CollectionBase):
                return owner[name]
            owner._backend.node.read_barrier(60)
            return handle_of(owner._backend.node.replica.db, name, collection._number)
    return collection._backend.collection(name)  # behind a tracing proxy
