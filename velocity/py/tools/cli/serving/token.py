"""The token command: generates a client's token, and the grant that a server needs for it."""

import argparse
import json
from typing import Any

from velocity.py.config.access import ROLES, Grant
from velocity.py.tools.cli.common.arguments import one_of
from velocity.py.tools.cli.common.options import add_command, add_json
from velocity.py.tools.cli.common.values import print_result

TOKEN_BYTES = 32


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "token",
        run_token,
        "generate an access token and its grant",
        ["token read-only", "token read-write -c jobs -c results"],
        "Add the grant to the --config file of each server, and give the token to the client. The "
        "grant contains only a hash, so the token cannot be shown again.",
    )
    parser.add_argument(
        "role", metavar="ROLE", help=f"role to grant: {', '.join(ROLES)}", **one_of(list(ROLES))
    )
    parser.add_argument(
        "-c",
        "--collection",
        metavar="NAME",
        action="append",
        help="limit the role to this collection (repeatable)",
    )
    add_json(parser)


def run_token(options: argparse.Namespace) -> int:
    import secrets  # these are slow to import

    from velocity.py.server.permissions import token_hash

    token = secrets.token_hex(TOKEN_BYTES)
    grant = Grant(options.role, token_hashes=[token_hash(token)], collections=options.collection)
    settings = {name: value for name, value in vars(grant).items() if value}
    lines = [f"{name} = {_toml(value)}" for name, value in settings.items()]
    text = "\n".join([f"token: {token}", "", "[[access]]", *lines])
    print_result(options, {"token": token, "grant": settings}, text)
    return 0


def _toml(value: object) -> str:
    """Format a string or a list of strings. Unlike JSON, TOML requires an escape for DEL."""
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
