"""The cluster command: membership, repair and certificates."""

import argparse
import ipaddress
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple
from functools import partial
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.api.database import VelocityDB
from velocity.py.cluster.skipped import SKIPPED_FILE
from velocity.py.config.cluster import checked_name
from velocity.py.tls.pem import require_cryptography
from velocity.py.tools.cli.common.arguments import Parser
from velocity.py.tools.cli.common.console import print_notice
from velocity.py.tools.cli.common.database import MONGODB
from velocity.py.tools.cli.common.options import (
    add_command,
    add_connection,
    add_data_dir,
    add_data_dir_option,
    add_json,
    address_of_server,
    data_dir,
)
from velocity.py.tools.cli.common.settings import DATA_DIR_VARIABLE
from velocity.py.tools.cli.common.skipping import SkipReport, add_skip_entry
from velocity.py.tools.cli.common.table import on_terminal, print_table
from velocity.py.tools.cli.common.values import print_result
from velocity.py.tools.cli.common.writing import open_for_writing
from velocity.py.tools.console.attachment import check_exists
from velocity.py.tools.formats.errors import InputError
from velocity.py.tools.formats.json_text import dump_json

EXIT_DIVERGED, EXIT_NOT_COMPARED = 1, 3
_UNSET = {"replication_factor": "auto", "quorum_size": "majority", "default_consistency": "strong"}
_HOST = re.compile(r"[A-Za-z0-9*]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?", re.ASCII)


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "cluster",
        None,
        "manage the nodes and certificates of a cluster",
        ["cluster members --connect 127.0.0.1:7001"],
    )
    actions = parser.add_commands("action", help="the action to run")
    _add_init_action(actions)
    _add_membership_actions(actions)
    _add_settings_action(actions)
    _add_repair_actions(actions)
    _add_certificate_actions(actions)


def _add_init_action(actions: Any) -> None:
    parser = add_command(
        actions,
        "init",
        run_init,
        "create a cluster in the data directory of its first node",
        ["cluster init -d first --node-id n1"],
        "Run it once. Then start every node, including this one, with 'velocity serve --join'. "
        "Existing collections are replicated: local ones become strong.",
    )
    add_data_dir(parser, "data directory of the first node (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    parser.add_argument("--node-id", metavar="NAME", required=True, help="id of the first node")
    parser.add_argument(
        "--local",
        metavar="COLLECTION",
        action="append",
        default=[],
        help="keep this local collection on the first node only (repeatable)",
    )
    add_json(parser)


def _add_membership_actions(actions: Any) -> None:
    parser = add_command(
        actions,
        "members",
        run_members,
        "list the nodes with their state and role",
        ["cluster members --connect 127.0.0.1:7001"],
    )
    _add_node_connection(parser)
    add_json(parser, "output one JSON line per node, with its metadata and replication lag")

    parser = add_command(
        actions,
        "add",
        run_add,
        "add a node to the cluster",
        ["cluster add n4 127.0.0.1:7004 --connect 127.0.0.1:7001"],
        "Then start the node with 'velocity serve --join'.",
    )
    _add_node_connection(parser)
    parser.add_argument("name", help="id of the new node")
    parser.add_argument("address", help="HOST:PORT on which the new node will listen")

    parser = add_command(
        actions,
        "remove",
        run_remove,
        "remove a node permanently",
        ["cluster remove n4 --connect 127.0.0.1:7001"],
        "The node does not have to be running. It can join again with an empty data directory.",
    )
    _add_node_connection(parser)
    parser.add_argument("name", help="id of the node to remove")

    parser = add_command(
        actions,
        "transfer-leader",
        run_transfer_leader,
        "make another voter the leader",
        ["cluster transfer-leader n2 --connect 127.0.0.1:7001"],
    )
    _add_node_connection(parser)
    parser.add_argument(
        "name", nargs="?", help="id of the new leader (default: the most up-to-date voter)"
    )
    add_json(parser)


def _add_settings_action(actions: Any) -> None:
    parser = add_command(
        actions,
        "settings",
        run_settings,
        "show or change the settings of the whole cluster",
        ["cluster settings --replication-factor 5 --connect 127.0.0.1:7001"],
    )
    _add_node_connection(parser)
    add = partial(parser.add_argument, default=argparse.SUPPRESS)
    add(
        "--replication-factor",
        type=partial(_number_or, _UNSET["replication_factor"]),
        metavar="N",
        help="number of voters, or 'auto' for up to five",
    )
    add(
        "--quorum-size",
        type=partial(_number_or, _UNSET["quorum_size"]),
        metavar="N",
        help="acknowledgements per write to a quorum collection, or 'majority'",
    )
    add("--default-consistency", metavar="LEVEL", help="consistency level of new collections")
    add_json(parser)


def _number_or(unset: str, text: str) -> int | None:
    if text != unset and not text.isdecimal():
        raise argparse.ArgumentTypeError(f"expected a number or {unset!r}, got {text!r}")
    return None if text == unset else int(text)


def _add_repair_actions(actions: Any) -> None:
    parser = add_command(
        actions,
        "check",
        run_check,
        "compare the replicas of all nodes",
        ["cluster check --connect 127.0.0.1:7001"],
        "Compares checksums of the quorum and strong collections at one position of the Raft log. "
        f"Exits with {EXIT_DIVERGED} if a node has diverged, and otherwise with "
        f"{EXIT_NOT_COMPARED} if one could not be compared.",
    )
    _add_node_connection(parser)
    add_json(parser, "output one JSON line per node")

    parser = add_command(
        actions,
        "resync",
        run_resync,
        "rebuild a node from a snapshot of the leader",
        ["cluster resync n2 --connect 127.0.0.1:7001"],
        "Replaces its quorum and strong collections, and waits until it serves them again.",
    )
    _add_node_connection(parser)
    parser.add_argument("name", help="id of the node to rebuild")
    add_json(parser)

    parser = add_command(
        actions,
        "position",
        run_position,
        "show the term and index of a node's last entry",
        ["cluster position -d survivor"],
        "Use it to choose the node to recover: the one with the highest term, and among those the "
        "one with the highest index. It does not change the directory, and needs no majority.",
    )
    add_connection(parser, "address of the node, if it is running")
    add_data_dir(parser, "data directory of the stopped node (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    add_json(parser)

    parser = add_command(
        actions,
        "recover",
        run_recover,
        "turn a surviving node into a new cluster",
        ["cluster recover -d survivor"],
        "Use it only if a majority of the voters is lost for good, or stops at the same entry of "
        "the Raft log. The node applies its log, reports the calls that cannot be applied, and "
        "becomes the only member. Its former peers can join with empty directories. Choose the "
        "node with 'velocity cluster position'.",
    )
    add_data_dir(parser, "data directory of the stopped node (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    add_skip_entry(parser)
    add_json(parser)


def _add_certificate_actions(actions: Any) -> None:
    parser = add_command(
        actions,
        "init-certs",
        run_certificates,
        "create TLS certificates for nodes and clients",
        ["cluster init-certs certs n1=10.0.0.1 n2=10.0.0.2,db2.example.com admin"],
        "Creates a CA too, unless the directory has one. Requires the tls extra.",
    )
    parser.add_argument("directory", help="directory for ca.pem, NAME.pem and their keys")
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NAME[=HOST,...]",
        help="a node id with its host names or IP addresses, or a client name",
    )
    parser.add_argument(
        "--renew",
        action="store_true",
        help="renew existing certificates, or the CA's with the name 'ca'. They keep their keys, "
        "and their hosts unless new ones are given",
    )
    add_json(parser)


def _add_node_connection(parser: Parser) -> None:
    add_data_dir_option(parser, "data directory of any running node (default: $VELOCITY_DATA_DIR)")
    parser.set_defaults(storage_mode=None)
    add_connection(parser, "address of any running node, instead of its directory")


@contextmanager
def _connect_to_node(options: argparse.Namespace) -> Iterator[VelocityDB]:
    """Connect, and replace the library's advice if the server turns out not to be a node."""
    address = address_of_server(options)
    if address is None and not (options.data_dir or os.environ.get(DATA_DIR_VARIABLE)):
        raise InputError("no node given. Use --connect HOST:PORT, or -d with its directory")
    with open_for_writing(options) as db:
        try:
            yield db
        except ConfigError as error:
            if error.code != "not_a_cluster":
                raise
            if address is None:
                raise InputError(f"{data_dir(options)} is not a cluster node's directory") from None
            if address.lower().startswith(MONGODB):
                raise InputError(
                    "a MongoDB database has no VelocityDB nodes. Manage it with MongoDB's tools"
                ) from None
            where = "" if "://" in address else f" at {address}"  # no passwords
            raise InputError(
                f"the server{where} is not a cluster node. "
                "Start it with `velocity serve --node-id NAME`"
            ) from None


def run_members(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        members, lags = db.cluster.members(), db.cluster.lags()
    if options.json:
        for member in members:
            print(dump_json({**vars(member), "lag": lags.get(member.node_id)}))
        return 0
    rows = [[each.node_id, each.address, each.state, each.role, each.error] for each in members]
    if on_terminal():
        for row, member in zip(rows, members):
            lag = lags.get(member.node_id)
            row[4:4] = "" if lag is None else f"{lag:.1f} s", str(member.protocol or "")
    _print_rows(["node", "address", "state", "role", "lag", "protocol", "error"], rows)
    return 0


def run_add(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        db.cluster.add_node(options.name, options.address)
    return 0


def run_remove(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        db.cluster.remove_node(options.name)
    return 0


def run_transfer_leader(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        leader = db.cluster.transfer_leadership(options.name)
    print_result(options, {"leader": leader}, f"the leader is {leader}")
    return 0


def run_settings(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        settings = db.cluster.settings()
        if changes := {name: getattr(options, name) for name in settings if name in options}:
            settings = db.cluster.configure(**changes)
    lines = (f"{name}: {value or _UNSET.get(name)}" for name, value in settings.items())
    print_result(options, settings, *lines)
    return 0


def run_check(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        checks = db.cluster.check()
    rows = []
    for each in checks:
        checksum = None if each.checksum is None else f"{each.checksum:016x}"
        if options.json:  # as a string, because many parsers round large integers
            print(dump_json({**vars(each), "checksum": checksum}))
        rows.append([each.node_id, each.status, str(each.index), checksum or "-", each.detail])
    if not options.json:
        _print_rows(["node", "status", "index", "checksum", "detail"], rows)
    if diverged := [each.node_id for each in checks if each.status == "diverged"]:
        print_notice(
            f"velocity cluster: diverged: {', '.join(diverged)}. Rebuild each with "
            "`velocity cluster resync NODE`"
        )
        return EXIT_DIVERGED
    if unknown := [each.node_id for each in checks if not each.agrees]:
        print_notice(f"velocity cluster: could not be compared: {', '.join(unknown)}")
        return EXIT_NOT_COMPARED
    return 0


def _print_rows(names: list[str], rows: list[list[str]]) -> None:
    """Print a table on a terminal, and otherwise plain lines."""
    if on_terminal():
        print_table(names, rows)
    else:
        for row in rows:
            print(" ".join(row).rstrip())


def run_resync(options: argparse.Namespace) -> int:
    with _connect_to_node(options) as db:
        db.cluster.resync(options.name)
    print_result(options, {"node_id": options.name}, f"node {options.name} has been rebuilt")
    return 0


def run_init(options: argparse.Namespace) -> int:
    from velocity.py.cluster.bootstrap import create_cluster

    path = data_dir(options)
    create_cluster(path, options.node_id, options.local)
    print_result(
        options,
        {"node_id": options.node_id},
        f"{path}: node {options.node_id} is the only member of a new cluster",
    )
    return 0


def _position(options: argparse.Namespace) -> tuple[Any, ...]:
    """Return the fields of `position_of`, for a running or a stopped node."""
    if address_of_server(options) is None:
        from velocity.py.cluster.recover import position_of

        path = data_dir(options)
        check_exists(path)
        return position_of(path)
    if options.data_dir is not None:
        raise InputError("--connect and --data-dir cannot be used together")
    with _connect_to_node(options) as db:
        name, _ = db.cluster._ask("identify")
        return name, *astuple(db.cluster.position()), bool(db.stats().extra["diverged"])


def run_position(options: argparse.Namespace) -> int:
    name, cluster, term, index, diverged = _position(options)
    print_result(
        options,
        {
            "node_id": name,
            "cluster_id": cluster,
            "term": term,
            "index": index,
            "diverged": diverged,
        },
        f"node {name} of cluster {cluster}: term {term}, index {index}"
        + (", diverged" if diverged else ""),
    )
    return 0


def run_recover(options: argparse.Namespace) -> int:
    from velocity.py.cluster.recover import recover

    path = data_dir(options)
    check_exists(path)
    skips, saved = SkipReport(options), os.path.join(path, SKIPPED_FILE)
    done = recover(path, skips.skipping)
    print_result(
        options,
        {**done._asdict(), "skipped": skips.rows},
        f"{path}: node {done.node_id} is the only member of the new cluster {done.cluster_id}",
        f"Raft log entries applied: {done.entries:,}",
        *([f"skipped calls are saved in {saved}"] if os.path.exists(saved) else []),
        f"members removed: {', '.join(done.removed) or 'none'}",
        "Start this node, then start the other nodes with --join and empty data directories",
    )
    return skips.exit_code


def _check_host(host: str) -> None:
    """Raise InputError unless the host is an IP address or a DNS name."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        if not _HOST.fullmatch(host):
            raise InputError(f"host must be an IP address or a DNS name, got {host!r}") from None


def run_certificates(options: argparse.Namespace) -> int:
    require_cryptography()
    from velocity.py.tools.cli.admin.certificates import make_certificates, renew_certificates

    hosts_by_name: dict[str, list[str]] = {}
    for each in options.names:
        name, _, hosts = each.partition("=")
        if (checked_name(name) == "ca" and not options.renew) or name in hosts_by_name:
            raise InputError(f"certificate names must be unique and not 'ca', got {name!r}")
        hosts_by_name[name] = hosts.split(",") if hosts else []
        for host in hosts_by_name[name]:
            _check_host(host)
    make = renew_certificates if options.renew else make_certificates
    created = make(options.directory, hosts_by_name)
    print_result(options, {"files": created}, *created)
    return 0
