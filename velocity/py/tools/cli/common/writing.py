"""Opens the database and the collections for a command that writes documents."""

import argparse
from contextlib import suppress

from velocity._core.errors import NotFoundError, UnavailableError, VelocityError
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.offline import offline_admin
from velocity.py.tools.cli.common.database import (
    open_database,
    through_node,
    through_owner,
)
from velocity.py.tools.cli.common.options import data_dir, token_of
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_arguments import ALL_WRAPPERS
from velocity.py.tools.formats.json_text import from_plain


def open_for_writing(options: argparse.Namespace, create: bool = False) -> VelocityDB:
    """Like `open_database`, but for a node's directory, connect to that node.

    Its directory is read-only, because the other nodes would miss a direct write.
    """
    db = open_database(options, create)
    if (admin := offline_admin(db)) is None:
        return db
    path = data_dir(options)
    with db:
        if not admin.is_running():
            raise InputError(
                f"{path}: the data directory of a stopped cluster node is read-only, because the "
                "other nodes would miss the write. Start it, then retry or connect to the node "
                "with --connect"
            )
        if (node := through_owner(path, token_of(options))) is not None:
            return node
        try:
            return through_node(admin)
        except VelocityError as error:
            raise InputError(
                f"{path}: cannot reach the node that has this directory open: {error.problem}. "
                "Use --connect with its address, and --tls-ca, --tls-cert and --tls-key if it "
                "requires TLS"
            ) from None


def collection_to_write(
    options: argparse.Namespace, db: VelocityDB, name: str, values: object
) -> Collection:
    """Return the collection for a write of parsed JSON, and create it if necessary.

    It is looked up first, because a write to an eventual collection requires no majority of the
    nodes, but a request to create one does.
    """
    with suppress(NotFoundError, UnavailableError):  # an unknown name requires a majority
        return db.collection(name)
    from_plain(values, ALL_WRAPPERS)  # an invalid wrapper must not leave an empty collection
    return db.create_collection(name, if_not_exists=True, shard=not options.unsharded)
