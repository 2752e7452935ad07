"""The serve command: makes a database available to other processes."""

from __future__ import annotations

import argparse
from typing import Any

from velocity.py.cli.common.options import add_command
from velocity.py.cli.common.settings import Settings
from velocity.py.cli.serving.options import add_server_options, server_config
from velocity.py.cli.serving.service import open_service


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "serve",
        run_serve,
        "run a database server or a cluster node",
        [
            "serve -d shop",
            "serve -d shop --listen 127.0.0.1:7001 --http 127.0.0.1:8080",
            "serve -d n2 --node-id n2 --listen 127.0.0.1:7002 --join 127.0.0.1:7001",
        ],
        "Runs until it receives SIGINT or SIGTERM, or until its node fails or is removed from the "
        "cluster. SIGHUP reloads the TLS certificates.",
    )
    add_server_options(parser)


def run_serve(options: argparse.Namespace) -> int:
    with open_service(options, server_config(options, Settings(options))) as service:
        service.report_ready()
        return service.run_until_shutdown()
