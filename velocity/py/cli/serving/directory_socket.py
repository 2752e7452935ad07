"""The socket in a server's data directory, through which commands with -d reach that server.

It has the permissions of the directory, so only users who could write the files can connect. The
server's grants apply to it as to any other address.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any

from velocity._core.errors import ConfigError, StorageError
from velocity.py.api.database import VelocityDB
from velocity.py.cli.common.settings import warn
from velocity.py.server.serve import serve
from velocity.py.server.sockets import Listener
from velocity.py.shared.owner import socket_of
from velocity.py.wire.addresses import Address, address_of


def serve_directory(options: argparse.Namespace, db: VelocityDB, served: Sequence[Address]) -> None:
    """Listen on the socket until `db` is closed, unless it is among the `served` addresses."""
    if db.config.data_dir is None:
        return
    address = socket_of(str(db.config.data_dir))
    paths = {os.path.realpath(each.path) for each in served if each.path is not None}
    if os.path.realpath(str(address.path)) not in paths:
        with _optional(options):
            serve(db, address.text)


@contextmanager
def node_serving_directory(options: argparse.Namespace, db: VelocityDB) -> Iterator[None]:
    """Listen on the socket during the block, if commands cannot use the node's own address."""
    backend: Any = db._backend
    cluster: Any = db.config.cluster
    with ExitStack() as stack:
        if cluster.tls is not None or not address_of(cluster.address).is_local:
            with _optional(options):
                listener = Listener(socket_of(str(db.config.data_dir)))
                stack.enter_context(closing(backend.serve_clients(listener)))
                stack.callback(listener.remove_file)
        yield


@contextmanager
def _optional(options: argparse.Namespace) -> Iterator[None]:
    """A server also runs on a file system without sockets."""
    try:
        yield
    except (ConfigError, StorageError) as error:
        warn(options, f"{error}. Commands that write require --connect")
