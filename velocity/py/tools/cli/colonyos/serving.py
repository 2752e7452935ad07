"""The action `colonyos serve`: what `velocity serve` does, and the ColonyOS API on top of it."""

import argparse
from importlib.util import find_spec
from typing import Any

from velocity.py.runtime.extras import missing_extra
from velocity.py.tools.cli.colonyos.variables import host_name, port_number
from velocity.py.tools.cli.common.options import add_command
from velocity.py.tools.cli.serving.options import add_server_options
from velocity.py.tools.formats.errors import InputError

PACKAGES = ("btclib_secp256k1", "httptools", "msgspec", "uvloop", "websockets")  # of the extra


def add_action(actions: Any) -> None:
    parser = add_command(
        actions,
        "serve",
        run_serve,
        "run a server for ColonyOS clients",
        [
            "colonyos serve -d colonies",
            "colonyos serve -d colonies --host 0.0.0.0 --api-tls-cert a.pem --api-tls-key a.key",
            "colonyos serve -d n2 --port 50082 --node-id n2 --listen 127.0.0.1:7002 "
            "--join 127.0.0.1:7001",
        ],
        "Reads the COLONIES_* variables of a ColonyOS server; flags override them. Without "
        "COLONIES_SERVER_ID, the first start creates the server owner's key. The options outside "
        "'ColonyOS API' are those of 'velocity serve', and apply to the database.",
    )
    api = parser.add_argument_group("ColonyOS API")
    api.add_argument(
        "--host",
        type=host_name,
        help="address to listen on (default: $COLONIES_SERVER_HTTP_HOST, else 127.0.0.1)",
    )
    api.add_argument(
        "--port",
        type=port_number,
        help="port to listen on; 0 selects a free one (default: $COLONIES_SERVER_PORT, else 50080)",
    )
    api.add_argument(
        "--api-tls-cert", metavar="FILE", help="certificate for HTTPS (default: $COLONIES_TLSCERT)"
    )
    api.add_argument(
        "--api-tls-key", metavar="FILE", help="its private key (default: $COLONIES_TLSKEY)"
    )
    api.add_argument(
        "--retention-unsuccessful",
        action="store_true",
        help="apply retention to failed and cancelled jobs too",
    )
    api.add_argument("--verbose", action="store_true", help="log one line per request")
    parser.add_argument(
        "--sync-writes",
        action="store_true",
        help="acknowledge a write only after it is synced to disk, so that it survives power loss",
    )
    add_server_options(parser)


def run_serve(options: argparse.Namespace) -> int:
    for package in PACKAGES:
        if find_spec(package) is None:
            raise InputError(missing_extra("the ColonyOS server", package, "colonyos"))
    from velocity.py.tools.cli.colonyos.startup import run_server  # imports those packages

    return run_server(options)
