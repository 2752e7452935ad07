"""from_url: opens any database from one string, as frameworks configure their backends."""

import re
from typing import Any
from urllib.parse import unquote

from velocity._core.errors import ConfigError
from velocity._core.suggestions import unknown_name_error
from velocity.py.api.connect import connect
from velocity.py.api.database import VelocityDB
from velocity.py.api.open import open
from velocity.py.config.settings import Retired
from velocity.py.config.tls import TLSConfig

FORMS = "velocity:///DIRECTORY, velocity://HOST:PORT or velocity://?socket=PATH"

_FLAGS = {"true": True, "1": True, "false": False, "0": False}
_NUMBER = re.compile(r"-?\d+(\.\d*)?(e-?\d+)?", re.ASCII | re.IGNORECASE)
# The parameters, each with its type. A size is a number, or a string such as 64MB.
_OF_DIRECTORY: dict[str, type] = {
    **dict.fromkeys(["create", "read_only", "share", "sync_writes"], bool),
    **dict.fromkeys(["tracing", *Retired.__optional_keys__], bool),
    **dict.fromkeys(["cache_size", "flush_interval", "lock_timeout", "max_memory"], float),
    **dict.fromkeys(["history_age", "history_size"], float),
    **dict.fromkeys(["query_memory", "query_timeout", "slow_query", "timeout"], float),
    **dict.fromkeys(["default_consistency", "storage_mode"], str),
}
_TLS_FILES = "tls_ca", "tls_cert", "tls_key"
_OF_SERVER: dict[str, type] = {
    **dict.fromkeys(["insecure", "tracing", *Retired.__optional_keys__], bool),
    **dict.fromkeys(["socket", "token", *_TLS_FILES], str),
    "timeout": float,
}


def from_url(url: str, **settings: Any) -> VelocityDB:
    """Open a shared data directory, or connect to a server, by its URL.

    | URL | Equivalent |
    | --- | --- |
    | `velocity:///var/lib/app` | `open("/var/lib/app", share=True)` |
    | `velocity://./data`, `velocity://~/data` | The same, for `./data` and `~/data` |
    | `velocity://HOST:PORT,HOST:PORT` | `connect("HOST:PORT", "HOST:PORT")` |
    | `velocity://?socket=/run/app.sock` | `connect("unix:/run/app.sock")` |
    | `mongodb://HOST/DATABASE`, or another scheme | `connect(url)` |

    Parameters such as `?sync_writes=true&timeout=10` are arguments of `open` or `connect`. TLS
    takes the paths `tls_ca`, `tls_cert` and `tls_key`. Percent-encode `%`, `?`, `#` and `&`.

    Args:
        url: The URL.
        **settings: Further arguments of `open` or `connect`, which override those in the URL.

    Returns:
        A new handle of the database. Close it, or use it in a `with` block.

    Raises:
        ConfigError: The URL or a setting is invalid.
    """
    # No error quotes the URL, which may have a token.
    if not isinstance(url, str) or "://" not in url:
        raise ConfigError(f"url must be a string of the form {FORMS}")
    scheme, _, rest = url.strip().partition("://")
    if scheme.lower() != "velocity":
        return connect(url.strip(), **settings)
    if "#" in rest:
        raise ConfigError("a velocity:// URL must not have a fragment. Write # as %23")
    location, _, query = rest.partition("?")
    if location.startswith("/") or location.partition("/")[0] in (".", "..", "~"):
        settings = _parameters(query, _OF_DIRECTORY, "a directory") | settings
        settings.setdefault("share", not settings.get("read_only"))
        return open(_directory(location), **settings)
    given = _parameters(query, _OF_SERVER, "a server")
    address = _address(location, given.pop("socket", None))
    if files := [given.pop(name) for name in _TLS_FILES if name in given]:
        if len(files) < len(_TLS_FILES):
            raise ConfigError("TLS requires all of the parameters tls_ca, tls_cert and tls_key")
        given["tls"] = TLSConfig(*files)
    return connect(address, **given | settings)


def _directory(location: str) -> str:
    if not location.strip("/"):
        raise ConfigError("the URL has no directory. Write it as in velocity:///var/lib/app")
    return unquote(location, errors="surrogateescape")


def _address(location: str, socket: str | None) -> str:
    if bool(location) == bool(socket):
        raise ConfigError(f"url must have exactly one of the forms {FORMS}")
    if socket:
        return f"unix:{socket}"
    if "@" not in location and (":" not in location or "/" in location.removesuffix("/")):
        raise ConfigError(
            "a server's URL must be velocity://HOST:PORT, without a path. For a directory, write "
            "velocity:///ABSOLUTE/PATH or velocity://./RELATIVE/PATH"
        )
    return f"velocity://{location}"


def _parameters(query: str, types: dict[str, type], kind: str) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for pair in filter(None, query.split("&")):
        name, separator, text = (unquote(each) for each in pair.partition("="))
        if not separator:
            raise ConfigError("each parameter of a URL must have the form name=value")
        if name not in types:
            problem = f"unknown parameter {name!r:.80} in the URL of {kind}"
            raise unknown_name_error(ConfigError, problem, name, sorted(types))
        if name in found:
            raise ConfigError(f"the URL has the parameter {name!r} twice")
        found[name] = _converted(text, types[name])
    return found


def _converted(text: str, kind: type) -> Any:
    """Text of another form stays as it is, and the setting accepts or rejects it."""
    if kind is bool:
        return _FLAGS.get(text.lower(), text)
    if kind is float and len(text) < 100 and _NUMBER.fullmatch(text):
        return int(text) if text.isdigit() else float(text)
    return text
