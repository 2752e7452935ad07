"""All message types."""

from __future__ import annotations

from velocity.py.colonyos.server.messages import (
    assignments,
    attributes,
    blueprints,
    channels,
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
    subscriptions,
    users,
    workflows,
)

MESSAGE_TYPES = {
    **assignments.messages,
    **attributes.messages,
    **blueprints.messages,
    **channels.messages,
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
    **subscriptions.messages,
    **users.messages,
    **workflows.messages,
}
