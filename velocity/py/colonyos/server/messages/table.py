"""All message types."""

from __future__ import annotations

from velocity.py.colonyos.server.messages import (
    assignments,
    attributes,
    blueprints,
    colonies,
    crons,
    executors,
    files,
    functions,
    generators,
    locations,
    logs,
    processes,
    servers,
    snapshots,
    users,
    workflows,
)

MESSAGE_TYPES = {
    **assignments.messages,
    **attributes.messages,
    **blueprints.messages,
    **colonies.messages,
    **crons.messages,
    **executors.messages,
    **files.messages,
    **functions.messages,
    **generators.messages,
    **locations.messages,
    **logs.messages,
    **processes.messages,
    **servers.messages,
    **snapshots.messages,
    **users.messages,
    **workflows.messages,
}
