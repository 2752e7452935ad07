"""The environment variables of a ColonyOS site. As in ColonyOS, an empty one counts as unset."""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, tzinfo
from typing import TYPE_CHECKING

from velocity.py.tools.formats.errors import InputError

if TYPE_CHECKING:
    from velocity.py.colonyos.server.settings import ServerSettings


NUMBER_MAX = 10**10  # of seconds or milliseconds
LOCAL_ZONE = "/etc/localtime"
# A name or an IPv4 address, or an IPv6 address.
_HOST = re.compile(r"[\w.-]{1,253}|[\da-fA-F]*:[\da-fA-F]*:[\w.:%]*", re.ASCII)


def read_settings(options: argparse.Namespace, tls: bool) -> ServerSettings:
    """Combine the flags, the variables and the defaults, in that order of precedence."""
    from velocity.py.colonyos.server.settings import ServerSettings  # imports the adapter

    port = options.port
    if port is None:
        port = _read(port_number, "COLONIES_SERVER_HTTP_PORT", "COLONIES_SERVER_PORT")
    given = {
        # COLONIES_SERVER_HOST is where clients connect, which may be a proxy or another node.
        "host": options.host or _read(host_name, "COLONIES_SERVER_HTTP_HOST"),
        "port": port,
        "cron_period": _read(_milliseconds, "COLONIES_CRON_CHECKER_PERIOD"),
        "generator_period": _read(_milliseconds, "COLONIES_GENERATOR_CHECKER_PERIOD"),
        "cleanup_period": _read(_seconds, "COLONIES_CLEANUP_INTERVAL"),
        "stale_executor_age": _read(_seconds, "COLONIES_STALE_EXECUTOR_DURATION"),
        "retention": _retention(options.retention_unsuccessful),
        "retention_unsuccessful": options.retention_unsuccessful
        or _read(_flag, "COLONIES_RETENTION_UNSUCCESSFUL"),
        "allow_reregistration": _read(_flag, "COLONIES_ALLOW_EXECUTOR_REREGISTER"),
        "verbose": options.verbose or _read(_flag, "COLONIES_VERBOSE"),
    }
    values = {name: value for name, value in given.items() if value is not None}
    return ServerSettings(tls=tls, zone=_zone(), **values)


def read_server_id() -> str | None:
    return _read(_id, "COLONIES_SERVER_ID")


def read_certificate(options: argparse.Namespace) -> tuple[str, str] | None:
    """Return the paths of the API's certificate and key, or None for plain HTTP."""
    cert, key = options.api_tls_cert, options.api_tls_key
    is_wanted = bool(cert or key) or _read(_flag, "COLONIES_TLS")
    if is_wanted is False:
        return None
    cert = cert or _read(str, "COLONIES_TLSCERT", "COLONIES_SERVER_HTTP_TLS_CERT")
    key = key or _read(str, "COLONIES_TLSKEY", "COLONIES_SERVER_HTTP_TLS_KEY")
    if cert and key:
        return cert, key
    if cert:
        raise InputError("the certificate has no key. Pass --api-tls-key, or set COLONIES_TLSKEY")
    if key:
        raise InputError("the key has no certificate. Pass --api-tls-cert, or set COLONIES_TLSCERT")
    if is_wanted:
        raise InputError("COLONIES_TLS=true requires COLONIES_TLSCERT and COLONIES_TLSKEY")
    return None


def port_number(text: str) -> int:
    return _integer(text, 0, 65535, "a port number")


def host_name(text: str) -> str:
    host = text.removeprefix("[").removesuffix("]")
    if not _HOST.fullmatch(host):
        raise argparse.ArgumentTypeError(f"must be a host without a port, got {text!r:.80}")
    return host


def _read[T](parse: Callable[[str], T], *names: str) -> T | None:
    """Parse the first of the variables that is set."""
    for name in names:
        if text := os.environ.get(name):
            try:
                return parse(text)
            except argparse.ArgumentTypeError as error:
                raise InputError(f"{name} {error}") from None
    return None


def _integer(text: str, low: int, high: int, what: str) -> int:
    if not (re.fullmatch(r"[0-9]{1,20}", text) and low <= int(text) <= high):
        raise argparse.ArgumentTypeError(f"must be {what} from {low} to {high}, got {text!r:.80}")
    return int(text)


def _seconds(text: str) -> int:
    return _integer(text, 1, NUMBER_MAX, "a number of seconds")


def _milliseconds(text: str) -> float:
    return _integer(text, 1, NUMBER_MAX, "a number of milliseconds") / 1000


def _flag(text: str) -> bool:
    if text.lower() not in ("true", "t", "1", "false", "f", "0"):  # the spellings of Go
        raise argparse.ArgumentTypeError(f"must be true or false, got {text!r:.80}")
    return text.lower() in ("true", "t", "1")


def _id(text: str) -> str:
    if not re.fullmatch(r"[0-9a-fA-F]{64}", text):  # not shown, because it may be a mistyped key
        raise argparse.ArgumentTypeError("must be 64 hexadecimal digits")
    return text.lower()


def _retention(is_required: bool) -> int | None:
    if not _read(_flag, "COLONIES_RETENTION"):
        if is_required:
            raise InputError("--retention-unsuccessful requires COLONIES_RETENTION=true")
        return None
    if (age := _read(_seconds, "COLONIES_RETENTION_POLICY")) is None:
        raise InputError("COLONIES_RETENTION=true requires COLONIES_RETENTION_POLICY, in seconds")
    return age


def _zone() -> tzinfo:
    """Return the zone that TZ names. Without TZ, it is the machine's."""
    from zoneinfo import ZoneInfo  # slow to import

    text = os.environ.get("TZ")
    name = LOCAL_ZONE if text is None else text.removeprefix(":")
    if name in ("", "UTC", "UTC0"):
        return UTC
    with suppress(OSError, KeyError, ValueError):
        if not os.path.isabs(name):
            return ZoneInfo(name)
        with open(name, "rb") as file:
            return ZoneInfo.from_file(file)
    if name == LOCAL_ZONE:
        return UTC
    raise InputError(
        f"TZ must be a time zone such as Europe/Stockholm, got {text!r:.80}. "
        "If the name is correct, install the package tzdata"
    )
