"""Checks when connecting that a deployment is reachable and suitable."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any

from pymongo.server_type import SERVER_TYPE

from velocity._core.errors import ConfigError, UnavailableError
from velocity.py.mongodb.client.driver import Client
from velocity.py.mongodb.client.errors import summary

WIRE_VERSION_MIN = 21  # MongoDB 7.0
POLL = 0.002  # seconds


def await_handshakes(client: Client, location: str, deadline: float) -> None:
    """Wait until one server has responded or all have failed.

    Raises UnavailableError if they rejected the certificates, which the driver would only repeat.
    """
    while time.monotonic() < deadline:
        servers = client.topology_description.server_descriptions().values()
        if not servers or any(each.is_server_type_known for each in servers):
            return
        reasons = [summary(each.error) for each in servers if each.error]
        if len(reasons) == len(servers):
            if all(re.search("certificate|alert", each, re.IGNORECASE) for each in reasons):
                raise UnavailableError(
                    f"the TLS handshake with {location} failed: {reasons[0]}. Check the host name, "
                    "tlsCAFile and tlsCertificateKeyFile",
                    "not-applied",
                )
            return
        time.sleep(POLL)


def unreachable(client: Client, location: str, error: UnavailableError) -> Exception:
    """Return the error for a deployment that did not respond, with the likely remedy."""
    servers = client.topology_description.server_descriptions().values()
    if servers and all(each.server_type == SERVER_TYPE.RSGhost for each in servers):
        return _not_initiated(location)
    remedy = ""
    if re.search("connection closed|reset by peer|SSL", str(error)):
        remedy = ". Check that tls and tlsCertificateKeyFile match what the server requires"
    return UnavailableError(f"cannot connect to {location}: {error}{remedy}", "not-applied")


def is_sharded(client: Client, location: str, hello: Mapping[str, Any]) -> bool:
    """Return whether the server is a router. Raises ConfigError if it is unsuitable."""
    is_router = hello.get("msg") == "isdbgrid"
    if hello.get("isreplicaset"):
        raise _not_initiated(location)
    if not is_router and "setName" not in hello:
        raise ConfigError(
            f"{location} is a standalone server, which has no transactions. Restart it with "
            "--replSet rs0 and run rs.initiate() to make it a replica set, or connect to a sharded "
            "cluster"
        )
    if hello["maxWireVersion"] < WIRE_VERSION_MIN:
        raise ConfigError(f"{location} must run MongoDB 7.0 or later. Upgrade the server")
    is_direct = client.topology_description.topology_type_name == "Single"
    if is_direct and len(hello.get("hosts", ())) + len(hello.get("passives", ())) > 1:
        raise ConfigError(
            "directConnection must not be set for a replica set with several members, because a "
            "secondary could return outdated documents. Remove it from the URL"
        )
    return bool(is_router)


def _not_initiated(location: str) -> ConfigError:
    return ConfigError(f"the replica set at {location} is not initiated. Run rs.initiate() on it")
