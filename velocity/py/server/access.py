"""set_access: replaces the grants of a database while it is served."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from velocity._core.errors import database_closed
from velocity.py.api.database import VelocityDB
from velocity.py.config.access import Grant, access_setting
from velocity.py.server.serve import owned_backend


def set_access(db: VelocityDB, access: Sequence[Grant | Mapping[str, Any]]) -> None:
    """Replace the grants of a served database or of a cluster node, without a restart.

    They apply to all later calls, including those on open connections. They are neither stored nor
    replicated, and `db.config.access` keeps the value with which the database was opened.

    Args:
        db: An embedded database that this process owns, or a cluster node.
        access: All grants, as for the `access` setting of `Config`. At least one is required.

    Raises:
        ConfigError: `db` is a client, or the grants are invalid. The previous ones stay in use.
    """
    backend = owned_backend(db)
    if backend.closed:
        raise database_closed()
    backend.admin.access = replace(backend.config, access=access_setting(access)).access
    for server in list(backend.admin.servers):
        server._apply_access()
