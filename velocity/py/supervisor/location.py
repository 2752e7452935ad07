"""Describes the database of a child, so that its supervisor can open it without the user's code."""

import os
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.api.connect import connect
from velocity.py.api.database import VelocityDB
from velocity.py.config.settings import Config
from velocity.py.config.tls import TLSConfig, is_overridden
from velocity.py.shared.delegate import owner_settings
from velocity.py.shared.guest import SharedBackend
from velocity.py.shared.owner import owned_directories

Location = dict[str, Any]  # in the types of JSON


def location_of(db: VelocityDB) -> Location | None:
    """Return None if the database ends with this process, which has its engine."""
    if isinstance(backend := db._opened, SharedBackend):
        directory = str(backend.pool.directory)
        if os.path.realpath(directory) in map(os.path.realpath, owned_directories()):
            return None
        return {"config": owner_settings(backend.config) | {"data_dir": directory, "create": False}}
    if db._connected_to is None:
        return None
    addresses, options = db._connected_to
    location: Location = {"addresses": addresses, "tls": None}
    if (tls := options.tls) is not None:
        if is_overridden(tls, server=False):
            return {"unusable": "its TLS settings override for_client()"}
        location["tls"] = [*tls._paths(), tls.check_hostname]
    return location | {name: getattr(options, name) for name in ("timeout", "insecure", "token")}


def open_location(location: Location) -> VelocityDB:
    if "unusable" in location:
        raise ConfigError(location["unusable"])
    if "config" in location:
        return VelocityDB(Config.from_dict(location["config"]))
    return connect(
        *location["addresses"],
        tls=location["tls"] and TLSConfig(*location["tls"]),
        timeout=location["timeout"],
        insecure=location["insecure"],
        token=location["token"],
    )
