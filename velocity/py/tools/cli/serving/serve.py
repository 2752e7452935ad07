"""The serve command: makes a database available to other processes."""

import argparse
import shlex
from typing import Any

from velocity._core.errors import DatabaseLockedError
from velocity.py.tools.cli.common.options import add_command
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.cli.serving import ui
from velocity.py.tools.cli.serving.options import add_server_options, server_config
from velocity.py.tools.cli.serving.service import open_service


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
        "cluster. SIGHUP reloads the TLS certificates, the grants in --config, and --http-token.",
    )
    add_server_options(parser)


def run_serve(options: argparse.Namespace) -> int:
    config = server_config(options, Settings(options))
    try:
        with open_service(options, config) as service:
            service.report_ready()
            return service.run_until_shutdown()
    except DatabaseLockedError as error:
        if options.http is None:
            raise
        if not ui.can_attach(options, config):
            advice = (
                f"For the web console alone, run: velocity ui {shlex.quote(str(config.data_dir))}"
            )
            raise DatabaseLockedError(f"{error}. {advice}", error.pid) from None
    return ui.serve_console_only(options, config)
