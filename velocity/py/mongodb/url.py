"""Creates the driver's client from a mongodb:// URL, and keeps its secrets out of messages."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import unquote_plus

from pymongo import MongoClient, ReadPreference
from pymongo.errors import PyMongoError
from pymongo.monitoring import CommandListener
from pymongo.uri_parser import parse_uri

from velocity._core.errors import ConfigError
from velocity.py.api.registry import ConnectOptions

Client = MongoClient[dict[str, Any]]

HEARTBEAT_MIN = 0.5  # seconds; the driver rejects less
_SECRET_OPTION = re.compile(r"(?:password|properties)=([^&]*)", re.IGNORECASE)


def location(url: str) -> str:
    """Return the URL without its credentials and options."""
    scheme, _, rest = url.partition("://")
    return f"{scheme}://{rest.partition('?')[0].rpartition('@')[2]}"


def new_client(url: str, options: ConnectOptions, listener: CommandListener) -> Client:
    """Return a client that has not connected yet. Raises ConfigError."""
    if options.tls is not None or options.token is not None:
        raise ConfigError(
            "tls and token do not apply to MongoDB. Put the settings in the URL, as in "
            "mongodb://user:password@host/database?tls=true&tlsCAFile=ca.pem"
        )
    milliseconds = 1000 * options.timeout
    defaults: dict[str, Any] = {
        "serverSelectionTimeoutMS": milliseconds,
        "connectTimeoutMS": milliseconds,
        # A missed heartbeat interrupts the calls that have no time limit.
        "heartbeatFrequencyMS": int(max(milliseconds, 1000 * HEARTBEAT_MIN)),
        "appname": "velocitydb",
    }
    try:
        parsed = parse_uri(url)
        given = {name.lower() for name in parsed["options"]}
        settings = {name: value for name, value in defaults.items() if name.lower() not in given}
        client: Client = MongoClient(url, connect=False, event_listeners=[listener], **settings)
    except (PyMongoError, ValueError, TypeError, OSError) as error:
        raise ConfigError(f"invalid MongoDB URL: {_redacted(str(error), url)}") from None
    if not parsed["database"] or parsed["collection"]:
        raise ConfigError("a MongoDB URL must name a database, as in mongodb://host/database")
    _check_guarantees(client)
    return client


def _check_guarantees(client: Client) -> None:
    concern = client.write_concern.document
    if concern.get("w", "majority") != "majority" or concern.get("j") is False:
        raise ConfigError(
            "w must be majority and journal must be true, or a failover could lose acknowledged "
            "writes. Remove them from the URL"
        )
    if client.read_preference != ReadPreference.PRIMARY:
        raise ConfigError("readPreference must be primary. Remove it from the URL")


def _redacted(text: str, url: str) -> str:
    password = url.partition("://")[2].rpartition("@")[0].partition(":")[2]
    for secret in filter(None, (password, *_SECRET_OPTION.findall(url))):
        text = text.replace(secret, "***").replace(unquote_plus(secret), "***")
    return text
