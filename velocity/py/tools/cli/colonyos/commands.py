"""Registers the colonyos command and its actions."""

from typing import Any

from velocity.py.tools.cli.colonyos import importing, serving
from velocity.py.tools.cli.common.options import add_command


def add_commands(commands: Any) -> None:
    parser = add_command(
        commands,
        "colonyos",
        None,
        "run a ColonyOS server, or import a ColonyOS database",
        ["colonyos serve -d colonies"],
    )
    actions = parser.add_commands("action", help="the action to run")
    serving.add_action(actions)
    importing.add_action(actions)
