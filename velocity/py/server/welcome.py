"""The server's description of itself in the handshake."""

import os
import sys
import weakref
from typing import Any

from velocity.py.api.database import VelocityDB
from velocity.py.embedded.backend import embedded_backend, engine_of
from velocity.py.wire.frames import PROTOCOL
from velocity.py.wire.handshake import CORE_FEATURES, FEATURES, WELCOME_HEAD
from velocity.py.wire.values import encoded

_instances: weakref.WeakKeyDictionary[Any, bytes] = weakref.WeakKeyDictionary()  # by engine


def instance_of(db: VelocityDB) -> bytes:
    """Return the random id that identifies a database until it is closed."""
    return _instances.setdefault(engine_of(db).root, os.urandom(16))


def welcome(db: VelocityDB, **more: Any) -> bytes:
    """Return the payload of WELCOME, which describes the server."""
    server_info = {
        "instance": instance_of(db),
        "pid": os.getpid(),
        "version": sys.modules["velocity"].__version__,  # an import would reach higher layers
        "calls_only": len(embedded_backend(db).admin.engines()) > 1,  # the fast path serves one
        "storage_mode": db.config.storage_mode.value,
        "capabilities": vars(db.capabilities),
        "features": list(FEATURES),
        "final_notice": True,  # a client of 0.4.0 trusts the stop notice only with this
        **more,
    }
    return WELCOME_HEAD.pack(PROTOCOL, 0) + encoded(server_info)


def core_welcome(db: VelocityDB) -> bytes:
    """Return the WELCOME of a server whose core executes requests."""
    return welcome(db, features=[*FEATURES, *CORE_FEATURES], mailboxes=True)
