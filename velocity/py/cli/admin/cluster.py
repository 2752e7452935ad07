"""cluster: the nodes of a cluster, and certificates for them."""

from __future__ import annotations

import argparse
from typing import Any

from velocity.py.cli.admin.certificates import checked_host, make_certificates
from velocity.py.cli.common.database import connect_to
from velocity.py.cli.common.errors import InputError
from velocity.py.cli.common.json_text import dump_json, print_result
from velocity.py.cli.common.options import add_command, add_json, add_served
from velocity.py.cli.common.table import on_terminal, print_table
from velocity.py.config.cluster import checked_name


def add_commands(commands: Any) -> None:
    parser = add_command(commands, "cluster", None, "see, add and remove the nodes of a cluster")
    below = parser.add_subparsers(metavar="ACTION", dest="action", required=True)

    members = _add_action(below, "members", run_members, "list the nodes")
    add_json(members, "print a JSON line for each, with metadata and lag")

    add = _add_action(below, "add", run_add, "let a node in, which then starts with --join")
    add.add_argument("name")
    add.add_argument("address", help="HOST:PORT where it will listen")

    remove = _add_action(below, "remove", run_remove, "remove a node for good, running or not")
    remove.add_argument("name")

    certificates = add_command(below, "init-certs", run_certificates, "make certificates")
    certificates.add_argument("directory", help="for ca.pem, NAME.pem and their keys")
    certificates.add_argument(
        "names",
        nargs="+",
        metavar="NAME[=HOST,...]",
        help="a node and the hosts of its addresses, or a client",
    )
    add_json(certificates)


def _add_action(commands: Any, name: str, run: Any, help: str) -> argparse.ArgumentParser:
    parser = add_command(commands, name, run, help)
    add_served(parser)
    return parser


def run_members(options: argparse.Namespace) -> int:
    with connect_to(options) as db:
        members, lags = db.cluster.members(), db.cluster.lags()
    if options.json:
        for member in members:
            print(dump_json({**vars(member), "lag": lags.get(member.node_id)}))
        return 0
    rows = [[each.node_id, each.address, each.state, each.role, each.error] for each in members]
    if on_terminal():
        for row, member in zip(rows, members):
            lag = lags.get(member.node_id)
            row.insert(4, "" if lag is None else f"{lag:.1f} s")
        print_table(["node", "address", "state", "role", "behind", "trouble"], rows)
    else:
        for row in rows:
            print(" ".join(row).rstrip())
    return 0


def run_add(options: argparse.Namespace) -> int:
    with connect_to(options) as db:
        db.cluster.add_node(options.name, options.address)
    return 0


def run_remove(options: argparse.Namespace) -> int:
    with connect_to(options) as db:
        db.cluster.remove_node(options.name)
    return 0


def run_certificates(options: argparse.Namespace) -> int:
    wanted = {}
    for each in options.names:
        name, _, hosts = each.partition("=")
        if checked_name(name) == "ca" or name in wanted:
            raise InputError(f"{name!r} is taken: each certificate has a name of its own")
        wanted[name] = hosts.split(",") if hosts else []
        for host in wanted[name]:
            checked_host(host)
    made = make_certificates(options.directory, wanted)
    print_result(options, {"files": made}, *made)
    return 0
