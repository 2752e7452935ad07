"""Transactions that complete jobs, or enqueue them with a key."""

from collections.abc import Iterator, Sequence
from contextlib import nullcontext, suppress
from typing import Any

from velocity._core.errors import NotFoundError
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import Method
from velocity.py.cluster.node.admission import headroom
from velocity.py.cluster.writes.writer import Writer
from velocity.py.rpc.session import handle_of

Ops = Sequence[Sequence[Any]]  # whose collections are given by name and number


def has_jobs(ops: Ops) -> bool:
    return any(kind in ("done", "enqueue") for kind, *_ in ops)


def commit_jobs(writer: Writer, method: Method, ops: Ops) -> list[int]:
    """Commit operations for which `has_jobs` holds."""
    proposer = writer.proposer
    done = [(kind, *rest) for kind, *rest in ops if kind == "done"]
    leases = proposer.node.replica.reading(lambda db: list(_lease_deletes(db, done)))
    with headroom() if done else nullcontext():
        versions: list[int] = writer.write(method, None, [[*ops, *leases]], {})
    return versions[: len(ops)]


def _lease_deletes(db: VelocityDB, done: Ops) -> Iterator[Sequence[Any]]:
    """A lease document that this replica lacks is removed when it falls due."""
    for _, named, id, _, (token, _), _ in done:
        with suppress(NotFoundError):  # the commit reports it
            job = handle_of(db, *named).get(id)
            if job is not None and job.get("token") == token and job.get("lease_id"):
                yield ["delete", named, job["lease_id"], None, None, None]
