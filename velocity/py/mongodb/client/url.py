"""Parses a mongodb:// URL into the driver's settings, and keeps its secrets out of messages.

The driver's own parser only warns about an unknown option or an invalid value, and then ignores
it. In a malformed URL any part may belong to a password, so errors do not quote it.
"""

import re
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote_plus

from velocity._core.errors import ConfigError
from velocity._core.suggestions import similar

_PROPERTIES = "authMechanismProperties"
_KEY_PASSWORD = "tlsCertificateKeyFilePassword"
_PASSED = (
    "appName", "authMechanism", _PROPERTIES, "authSource", "compressors", "connectTimeoutMS",
    "directConnection", "heartbeatFrequencyMS", "loadBalanced", "localThresholdMS",
    "maxConnecting", "maxIdleTimeMS", "maxPoolSize", "minPoolSize", "replicaSet", "retryReads",
    "serverMonitoringMode", "serverSelectionTimeoutMS", "socketTimeoutMS",
    "srvMaxHosts", "srvServiceName", "timeoutMS", "tls", "tlsAllowInvalidCertificates",
    "tlsAllowInvalidHostnames", "tlsCAFile", "tlsCRLFile", "tlsCertificateKeyFile", _KEY_PASSWORD,
    "tlsDisableOCSPEndpointCheck", "tlsInsecure", "uuidRepresentation", "waitQueueTimeoutMS",
    "zlibCompressionLevel",
)  # fmt: skip
_LOST_WRITES = "a failover could lose acknowledged writes"
_STALE_READS = "a secondary could return outdated documents"
# Options that the backend sets itself: the only value that a URL may give, and the reason.
_FIXED = {
    "w": ("majority", _LOST_WRITES),
    "journal": ("true", _LOST_WRITES),
    "retryWrites": ("true", "a write whose reply is lost would have an unknown outcome"),
    "wTimeoutMS": (None, "the timeout of velocity.connect limits each write"),
    "readConcernLevel": ("majority", "a collection's consistency level selects the read concern"),
    "readPreference": ("primary", _STALE_READS),
    "readPreferenceTags": (None, _STALE_READS),
    "maxStalenessSeconds": (None, _STALE_READS),
}
_NAMES = {name.lower(): name for name in (*_PASSED, *_FIXED)} | {"ssl": "tls"}

_PARTS = re.compile(r"(?:([^/?]*)@)?([^/?]*)/?([^?]*)\??(.*)", re.DOTALL)
_HOST = re.compile(r"(\[[\w:.%]+\]|[\w.-]+)(:\d{1,5})?|[\w.%-]+\.sock")
_DATABASE = re.compile(r"[^\s\0/\\.\"$*<>:|?@&;=#]+")
DATABASE_MAX = 63  # bytes
_ESCAPE = "Percent-encode special characters in a password with urllib.parse.quote_plus"


@dataclass(frozen=True)
class Url:
    """A parsed URL.

    Attributes:
        location: The URL without its credentials and options.
        settings: The credentials and options, as keyword arguments of the driver's client.
    """

    location: str
    settings: dict[str, Any] = field(repr=False)

    @property
    def has_credentials(self) -> bool:
        return "username" in self.settings or "authMechanism" in self.settings

    def redacted(self, text: str) -> str:
        """Remove the only secrets that the driver's errors may quote: those of a mechanism."""
        properties = self.settings.get(_PROPERTIES, "")
        for each in (properties, *unquote_plus(properties).split(",")):
            if secret := each.partition(":")[2] or each:
                text = text.replace(secret, "***")
        return text


def parse(url: str) -> Url:
    """Raises ConfigError."""
    scheme, _, rest = url.partition("://")
    parts = _PARTS.fullmatch(rest)
    assert parts is not None
    credentials, hosts, database, query = parts.groups()
    if not url.isprintable():
        raise _invalid("it must have only printable characters. Remove any line break")
    if "@" in database + query:  # the hosts could be a part of the password
        raise _invalid(f"@ must occur only after the credentials. {_ESCAPE}")
    if not all(map(_HOST.fullmatch, hosts.split(","))):
        raise _invalid(f"expected mongodb://[USER:PASSWORD@]HOST[:PORT]/DATABASE. {_ESCAPE}")
    name = unquote_plus(database)
    if not _DATABASE.fullmatch(name) or len(name.encode()) > DATABASE_MAX:
        raise _invalid(
            f"it must name a database, as in mongodb://host/database, with at most {DATABASE_MAX} "
            "letters, digits, _ and -"
        )
    settings = _options(query) | ({} if credentials is None else _credentials(credentials))
    if "tlsCertificateKeyFile" in settings:
        settings.setdefault(_KEY_PASSWORD, "")  # or OpenSSL would prompt on the terminal
    return Url(f"{scheme.lower()}://{hosts}/{database}", settings)


def _credentials(text: str) -> dict[str, str]:
    user, colon, password = text.partition(":")
    if not user or ":" in password or re.search("@|%(?![0-9A-Fa-f]{2})", text):
        raise _invalid(f"the credentials must be USER:PASSWORD. {_ESCAPE}")
    given = {"username": user, "password": password} if colon else {"username": user}
    return {name: unquote_plus(value) for name, value in given.items()}


def _options(query: str) -> dict[str, str]:
    options: dict[str, str] = {}
    for pair in filter(None, re.split("[&;]", query)):
        given, *values = pair.split("=")
        name = _NAMES.get(given.lower())
        if name is None:
            may_be_secret = _KEY_PASSWORD in options or _PROPERTIES in options
            shown = "" if may_be_secret or not (values and given.isalnum()) else f" {given!r:.60}"
            near = similar(given, _NAMES.values())
            remedy = _ESCAPE if may_be_secret and not near else None
            raise _invalid(f"unknown option{shown}").amend(suggestions=near, remedy=remedy)
        if len(values) != 1:
            raise _invalid(f"{name} must have one value, as in {name}=VALUE. Write = in it as %3D")
        value = values[0] if name == _PROPERTIES else unquote_plus(values[0])
        if options.setdefault(name, value) != value:
            raise _invalid(f"{name} has conflicting values")
    for name, (required, reason) in _FIXED.items():
        if options.pop(name, required) != required:
            rule = f"must be {required}" if required else "must not be set"
            raise _invalid(f"{name} {rule}, because {reason}. Remove it")
    if re.fullmatch(r"[0.]+", options.get("connectTimeoutMS", "")):
        raise _invalid("connectTimeoutMS must be positive, because a call could hang. Remove it")
    return options


def _invalid(reason: str) -> ConfigError:
    return ConfigError(f"invalid MongoDB URL: {reason}")
