"""Opens the database and the collections for a command that writes documents."""

from __future__ import annotations

import argparse
from contextlib import suppress

from velocity._core.errors import NotFoundError, UnavailableError, VelocityError
from velocity.py.api.collection import Collection
from velocity.py.api.connect import connect
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.database import open_database, warn_if_unreplicated
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.options import data_dir
from velocity.py.cluster.offline import offline_admin


def open_for_writing(options: argparse.Namespace, create: bool = False) -> VelocityDB:
    """Like `open_database`, but for a node's directory, connect to that node.

    Its directory is read-only, because the other nodes would miss a direct write.
    """
    db = open_database(options, create)
    if (admin := offline_admin(db)) is None:
        return db
    with db:
        if not admin.is_running():
            raise InputError(
                f"{data_dir(options)}: the data directory of a stopped cluster node is read-only, "
                "because the other nodes would miss the write. Start it, then retry or connect to "
                "the node with --connect"
            )
        address, cluster_id = admin.identity()
    try:
        return _connect_to_member(address, cluster_id)
    except VelocityError as error:
        raise InputError(
            f"{data_dir(options)}: cannot reach the node that has this directory open: {error}. "
            "Use --connect with its address, and --tls-ca, --tls-cert and --tls-key if it "
            "requires TLS"
        ) from None


def _connect_to_member(address: str | None, cluster_id: int) -> VelocityDB:
    """Connect to a recorded address, which may belong to another server by now."""
    if address is None:
        raise NotFoundError("the cluster has not recorded its address yet")
    db = connect(address)
    try:
        if db.cluster._ask("number") != cluster_id:
            raise NotFoundError(f"{address} belongs to another cluster")
    except BaseException:
        db.close()
        raise
    return db


def collection_to_write(options: argparse.Namespace, db: VelocityDB, name: str) -> Collection:
    """Return a collection, and create it if necessary.

    It is looked up first, because a write to an eventual collection requires no majority of the
    nodes, but a request to create one does.
    """
    with suppress(NotFoundError, UnavailableError):  # an unknown name requires a majority
        return db.collection(name)
    with warn_if_unreplicated(options, db, name):
        return db.create_collection(name, if_not_exists=True, shard=not options.unsharded)
