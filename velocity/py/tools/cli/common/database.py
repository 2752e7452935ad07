"""Opens or connects to the database that a command's options specify."""

import argparse
import re
from contextlib import ExitStack
from typing import Any

from velocity._core.errors import (
    ConfigError,
    DatabaseLockedError,
    NotFoundError,
    PermissionDeniedError,
    VelocityError,
)
from velocity._core.suggestions import similar
from velocity.py.api.collection import Collection
from velocity.py.api.connect import connect
from velocity.py.api.database import VelocityDB
from velocity.py.api.from_url import from_url
from velocity.py.client.connection import connected_to
from velocity.py.cluster.offline import OfflineAdmin, offline_admin
from velocity.py.embedded.backend import EmbeddedBackend
from velocity.py.shared.owner import socket_of
from velocity.py.tools.cli.common.options import (
    CONNECT_TIMEOUT,
    DEFAULT_MODE,
    TOKEN_VARIABLE,
    address_of_server,
    data_dir,
    tls_of,
    token_of,
)
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.console.attachment import NOT_SHARED, Attachment, check_exists
from velocity.py.tools.formats.errors import InputError
from velocity.py.wire.addresses import UNIX

MONGODB = "mongodb://", "mongodb+srv://"
NAMES_SHOWN = 10
# The URLs that from_url accepts and connect does not.
_DIRECTORY_URL = re.compile(r"velocity://(/|(\.\.?|~)([/?]|$))", re.IGNORECASE)
_URL_WITH_PARAMETERS = re.compile(r"velocity://.*\?", re.IGNORECASE)
TIMEOUT = 10.0  # seconds to wait for the owner of a directory


def open_database(
    options: argparse.Namespace, create: bool = False, read_only: bool = False, **defaults: Any
) -> VelocityDB:
    """Open the data directory, or connect to its owner or to the address in --connect.

    With `create`, create the database if it does not exist. With `read_only`, write no files, so
    that another user's directory gets none that belong to this user. `defaults` are settings of a
    directory.
    """
    if address_of_server(options) is not None:
        return connect_to(options, create, read_only, **defaults)
    path = data_dir(options)
    if not create:
        check_exists(path)
    try:
        defaults |= {"storage_mode": DEFAULT_MODE, "read_only": read_only}
        return VelocityDB(Settings(options).config(**defaults))
    except DatabaseLockedError:
        db = through_owner(path, token_of(options))
        if db is None:
            raise
        if options.storage_mode not in (None, mode := db.config.storage_mode.value):
            db.close()
            raise InputError(
                f"--storage-mode must be {mode}, in which {path} is already open, got "
                f"{options.storage_mode}. Omit the option"
            ) from None
        return db


def through_owner(path: str, token: str | None) -> VelocityDB | None:
    """Connect to the process that owns a directory. Return None if it has no socket there."""
    address = socket_of(path)
    try:
        connected_to(address, TIMEOUT).close()
    except OSError, ConfigError:  # or the path is too long for a socket
        return None
    try:
        db = connect(address.text, timeout=TIMEOUT, token=token)
    except PermissionDeniedError as error:
        raise PermissionDeniedError(
            f"{error}. Pass a token with --token-file or {TOKEN_VARIABLE}, or use --connect with a "
            "client certificate"
        ) from None
    if db.config.read_only:  # a server that follows the files itself
        db.close()
        return None
    return db


def through_node(admin: OfflineAdmin) -> VelocityDB:
    """Connect to a node at its recorded address, which may belong to another server by now."""
    address, cluster_id = admin.identity()
    if address is None:
        raise NotFoundError("the cluster has not recorded its address yet")
    db = connect(address, timeout=TIMEOUT)
    try:
        if db.cluster._ask("number") != cluster_id:
            raise NotFoundError(f"{address} belongs to another cluster")
    except BaseException:
        db.close()
        raise
    return db


def connect_to(
    options: argparse.Namespace, create: bool = False, read_only: bool = False, **defaults: Any
) -> VelocityDB:
    """Open the address in --connect. The other arguments apply to the URL of a directory."""
    address = address_of_server(options)
    if address is None:
        raise InputError("no address given. Use --connect HOST:PORT")
    if options.data_dir is not None:
        raise InputError("--connect and --data-dir cannot be used together")
    timeout = {} if options.timeout is None else {"timeout": options.timeout}
    if _DIRECTORY_URL.match(address):
        if tls_of(options):
            raise InputError("--tls-ca, --tls-cert and --tls-key require the address of a server")
        mode = {"read_only": True, "share": False} if read_only else {}
        unset = {name: each for name, each in defaults.items() if f"{name}=" not in address}
        return from_url(
            address, **timeout, **mode, **unset, **({} if create else {"create": False})
        )
    if _URL_WITH_PARAMETERS.match(address):
        return from_url(address, **timeout, **_credentials_for(address, options))
    return connect_with(address, options, CONNECT_TIMEOUT)


def _credentials_for(url: str, options: argparse.Namespace) -> dict[str, Any]:
    """Flags override the parameters of a URL, and those override the environment."""
    keeps_token = options.token_file is None and re.search("[?&]token=", url)
    given = {"tls": tls_of(options), "token": None if keeps_token else token_of(options)}
    return {name: value for name, value in given.items() if value is not None}


def connect_with(address: str, options: argparse.Namespace, timeout: float) -> VelocityDB:
    """Connect with the credentials in the options. `timeout` is the default of --timeout."""
    if "://" not in address and "@" in address and not address.startswith(UNIX):
        raise InputError(
            "an address with credentials must be a URL, such as mongodb://user:password@host/db"
        )
    # The token in the environment is meant for VelocityDB servers.
    ignores_token = address.lower().startswith(MONGODB) and options.token_file is None
    return connect(
        address,
        tls=tls_of(options),
        timeout=timeout if options.timeout is None else options.timeout,
        token=None if ignores_token else token_of(options),
    )


def collection_of(db: VelocityDB, name: str) -> Collection:
    """Return the collection. Raises NotFoundError, with a similar name or the existing names."""
    names = db.list_collections()
    if name not in names:
        listed = ", ".join(names[:NAMES_SHOWN]) + (", ..." if len(names) > NAMES_SHOWN else "")
        existing = f". Existing collections: {listed}" if names else ". The database is empty"
        near = similar(name, names)
        problem = f"collection {name!r} does not exist{'' if near else existing}"
        raise NotFoundError(problem, suggestions=near)
    return db.collection(name)


def attach(options: argparse.Namespace, address: str | None = None) -> Attachment:
    """Connect to --connect or to the owner of the data directory, or else follow its files.

    The owner applies its grants as to any other client. This writes no files. `address` overrides
    --connect.
    """
    if address is not None:
        options = argparse.Namespace(**vars(options) | {"connect": address})
    obstacle = NOT_SHARED
    if address_of_server(options) is None:
        path = data_dir(options)
    else:
        db = open_database(options, read_only=True)
        if not isinstance(db._backend, EmbeddedBackend):
            return Attachment(db)
        with db:  # the URL of a directory
            path = str(db.config.data_dir)
    with ExitStack() as stack:
        follower = None
        try:
            owner = through_owner(path, token_of(options))
            if owner is None:
                follower = stack.enter_context(open_database(options, read_only=True))
                admin = offline_admin(follower)
                owner = through_node(admin) if admin and admin.is_running() else None
            if owner is not None:
                return Attachment(_permitted(owner), False, path)
        except VelocityError as error:
            obstacle = str(error)
        follower = follower or open_database(options, read_only=True)
        stack.pop_all()
        return Attachment(follower, True, path, obstacle)


def _permitted(owner: VelocityDB) -> VelocityDB:
    """Close the connection and raise, unless its role covers the entire database."""
    try:
        owner.slow_queries()
    except VelocityError:
        owner.close()
        raise
    return owner
