"""The groups in which `velocity --help` and the shell list the commands."""

from collections.abc import Mapping

from velocity.py.tools.cli.common.arguments import Parser

GROUPS = {
    "Data": (
        "get", "put", "update", "delete", "scan", "find", "count", "aggregate", "search", "watch",
    ),
    "Collections": ("collections", "index", "migrate-types", "rename", "drop"),
    "Import and export": ("import", "export", "copy"),
    "Administration": (
        "status", "stats", "top", "ui", "queue", "compact", "verify", "backup", "restore", "repair",
    ),
    "Server and cluster": ("serve", "worker", "cluster", "token", "colonyos"),
    "Tools": ("shell", "completion", "bench", "demo", "simulate"),
}  # fmt: skip


def command_list(commands: Mapping[str, Parser]) -> str:
    """Format the commands and their summaries, group by group."""
    width = max(map(len, commands))
    groups = []
    for title, names in GROUPS.items():
        lines = [f"  {n:{width}}  {commands[n].summary}" for n in names if n in commands]
        if lines:
            groups.append("\n".join([f"{title}:", *lines]))
    return "\n\n".join(groups)
