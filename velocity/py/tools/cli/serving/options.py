"""The options of the commands that run a server, and the database settings that they give."""

import argparse
import math
import os
from contextlib import suppress
from typing import Any

from velocity.py.config.settings import IN_MEMORY, Config
from velocity.py.config.tls import TLSConfig
from velocity.py.records.enums import StorageMode
from velocity.py.shared.owner import SOCKET
from velocity.py.tools.cli.common.arguments import Parser, one_of
from velocity.py.tools.cli.common.options import (
    DEFAULT_MODE,
    add_data_dir,
    add_json,
    add_tls,
    tls_of,
)
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.cli.serving.node import add_node, apply_node_flags

SLOW_QUERY = 0.1  # seconds


def add_server_options(parser: Parser) -> None:
    add_data_dir(
        parser,
        "data directory, created if absent "
        "(default: data_dir in --config, else $VELOCITY_DATA_DIR)",
    )
    parser.add_argument(
        "--listen",
        metavar="ADDRESS",
        action="append",
        help=f"listen on HOST:PORT or unix:PATH; repeatable (default: unix:DIR/{SOCKET})",
    )
    parser.add_argument(
        "--config", metavar="FILE", help="read settings from a TOML file; flags override them"
    )
    modes = [mode.value for mode in StorageMode]
    parser.add_argument(
        "--storage-mode",
        metavar="MODE",
        help=f"storage mode: {', '.join(modes)} (default: from --config, else {DEFAULT_MODE})",
        **one_of(modes),
    )
    parser.add_argument(
        "--slow-query",
        metavar="SECONDS",
        type=_seconds,
        help=f"log queries at least this slow (default: from --config, else {SLOW_QUERY})",
    )
    _add_query_limits(parser)
    add_json(parser, "output the ready message as one JSON object")
    tls = parser.add_argument_group("TLS")
    add_tls(
        tls,
        "CA certificate used to verify clients and other nodes",
        "server certificate",
        "private key of the server certificate",
    )
    tls.add_argument(
        "--insecure",
        action="store_true",
        help="allow non-loopback addresses without TLS, that is, without encryption or "
        "authentication",
    )
    web = parser.add_argument_group("web console")
    web.add_argument(
        "--http", metavar="HOST:PORT", help="serve the web console, health checks and metrics"
    )
    web.add_argument(
        "--http-token",
        metavar="FILE",
        help="require the bearer token in this file for --http (default: the grants in --config, "
        "else a new token in the printed URL)",
    )
    add_http_write(web)
    add_node(parser)


def add_http_write(group: Any) -> None:
    group.add_argument(
        "--http-write",
        action="store_true",
        help="let visitors whose role may write retry and cancel jobs, and pause and resume queues",
    )


def _add_query_limits(parser: Parser) -> None:
    parser.add_argument(
        "--query-timeout",
        metavar="SECONDS",
        type=_seconds,
        help="stop queries without a timeout of their own after this time "
        "(default: from --config, else no limit)",
    )
    parser.add_argument(
        "--query-memory",
        metavar="SIZE",
        help="limit each sort, group and result of a query to this size, such as 512MB "
        "(default: from --config, else half of the memory, at least 4GiB, or less in a container)",
    )


def _seconds(text: str) -> float:
    with suppress(ValueError):
        if 0 <= (seconds := float(text)) < math.inf:
            return seconds
    raise argparse.ArgumentTypeError(f"must be a non-negative number, got {text!r:.80}")


def server_config(options: argparse.Namespace, settings: Settings) -> Config:
    settings.add_flag("slow_query", options.slow_query, "--slow-query")
    settings.add_flag("query_timeout", options.query_timeout, "--query-timeout")
    memory = options.query_memory
    in_bytes = memory is not None and memory.isascii() and memory.isdigit()
    settings.add_flag("query_memory", int(memory) if in_bytes else memory, "--query-memory")
    apply_node_flags(options, server_tls(options), settings)
    return settings.config(storage_mode=_default_mode(settings), slow_query=SLOW_QUERY)


def _default_mode(settings: Settings) -> str:
    """Return the default mode, unless a setting that was given requires another."""
    in_memory = settings.get("data_dir") == IN_MEMORY and not os.path.lexists(IN_MEMORY)
    if in_memory or settings.get("evict"):
        return StorageMode.MEMORY_ONLY.value
    return StorageMode.MEMORY_FIRST.value if settings.get("max_memory") else DEFAULT_MODE


def server_tls(options: argparse.Namespace) -> TLSConfig | None:
    if options.http and options.tls_ca is None and options.tls_cert and options.tls_key:
        return None  # HTTPS for the web console only, which requires no client certificates
    return tls_of(options)
