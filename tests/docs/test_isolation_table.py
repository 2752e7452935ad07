"""Each cell of the table of isolation guarantees holds. tests/mongodb has MongoDB's rows."""

from contextlib import ExitStack, contextmanager

import pytest

import velocity
from support.backends import backend_named
from support.isolation import CHECKS, table
from support.processes.serve import ServeProcess
from support.waiting import DEADLINE

WAYS = {
    "Embedded": ["embedded", "asyncio"],
    "Read-only process": ["read-only"],
    "Shared directory": ["shared"],
    "Client of a server": ["served", "tls", "asyncio-tcp"],
    "Cluster: `quorum`, `strong`": ["quorum", "strong", "quorum-client", "strong-client"],
    "Cluster: `local`": ["local", "local-client"],
    "Cluster: `eventual`": ["eventual", "eventual-client"],
    "Other storage backends": ["sqlite"],
}


def cells():
    for row, texts in table().items():
        for way in [] if row.startswith("MongoDB") else WAYS[row]:
            marks = () if way == "embedded" else pytest.mark.slow
            for column, text in texts.items():
                yield pytest.param(way, CHECKS[column][text], id=f"{way}: {column}", marks=marks)


@contextmanager
def handles(way, directory):
    """Yield the handle that reads, and the one that writes."""
    with ExitStack() as stack:
        enter = stack.enter_context
        if way == "read-only":
            writer = enter(velocity.from_url(enter(ServeProcess(directory, "unix")).url))
            yield enter(velocity.open(writer.config.data_dir, read_only=True)), writer
            return
        settings = {"data_dir": str(directory / "data"), "timeout": DEADLINE}
        endpoint = enter(backend_named(way).deploy(settings))
        db = enter(endpoint.open())
        is_replicated = way.startswith(("quorum", "strong"))
        yield db, endpoint.peers[0].db if is_replicated else endpoint.owner or db


def test_the_table_has_every_deployment_and_column():
    assert all(table()[row].keys() == CHECKS.keys() for row in WAYS)


@pytest.mark.parametrize(("way", "check"), list(cells()))
def test_cell(way, check, tmp_path):
    with handles(way, tmp_path) as (db, writer):
        check(db, writer)
