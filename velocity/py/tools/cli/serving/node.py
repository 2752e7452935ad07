"""The options of serve that make the process a cluster node."""

import argparse
from collections.abc import Sequence

from velocity.py.config.tls import TLSConfig
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.formats.errors import InputError


def add_node(parser: argparse.ArgumentParser) -> None:
    node = parser.add_argument_group("cluster node")
    node.add_argument("--node-id", metavar="NAME", help="run as a cluster node with this id")
    node.add_argument(
        "--peer",
        metavar="NAME=ADDRESS",
        action="append",
        default=[],
        help="initial cluster member other than this node (repeatable)",
    )
    node.add_argument(
        "--join",
        metavar="ADDRESS",
        action="append",
        help="join an existing cluster through this member (repeatable, or separated by commas)",
    )
    node.add_argument(
        "--advertise",
        metavar="ADDRESS",
        help="address at which the other nodes reach this one (default: that of --listen)",
    )
    node.add_argument(
        "--election-timeout",
        metavar="SECONDS",
        type=float,
        help="time without a leader after which an election may start (default: 0.6)",
    )
    node.add_argument(
        "--metadata",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="label of this node, visible to all members (repeatable)",
    )


def apply_node_flags(
    options: argparse.Namespace, tls: TLSConfig | None, settings: Settings
) -> None:
    """Apply the flags to the cluster settings, if --node-id or the config file makes a node."""
    if options.node_id is None and not settings.has_table("cluster"):
        if options.peer or options.join or options.metadata:
            raise InputError("--peer, --join and --metadata require --node-id")
        if options.advertise is not None or options.election_timeout is not None:
            raise InputError("--advertise and --election-timeout require --node-id")
        return
    listen = options.listen or [settings.get("cluster.listen")]
    if len(listen) != 1 or listen[0] is None:
        raise InputError("a node requires exactly one address. Pass --listen HOST:PORT once")
    for name, value, flag in (
        ("node_id", options.node_id, "--node-id"),
        ("listen", options.listen and listen[0], "--listen"),
        ("peers", _pairs("--peer", options.peer) or None, "--peer"),
        ("join", options.join and ",".join(options.join), "--join"),
        ("advertise", options.advertise, "--advertise"),
        ("election_timeout", options.election_timeout, "--election-timeout"),
        ("metadata", _pairs("--metadata", options.metadata) or None, "--metadata"),
        ("insecure", options.insecure or None, "--insecure"),
        ("tls.ca", tls and tls.ca, "--tls-ca"),
        ("tls.cert", tls and tls.cert, "--tls-cert"),
        ("tls.key", tls and tls.key, "--tls-key"),
    ):
        settings.add_flag(f"cluster.{name}", value, flag)


def _pairs(option: str, given: Sequence[str]) -> dict[str, str]:
    """Parse the NAME=VALUE arguments of a repeatable option."""
    pairs: dict[str, str] = {}
    for each in given:
        name, equals, value = each.partition("=")
        if not equals or not name or name in pairs:
            raise InputError(f"{option} must be NAME=VALUE with a unique name, got {each!r}")
        pairs[name] = value
    return pairs
