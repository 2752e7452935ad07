"""All message types."""

from __future__ import annotations

from velocity.py.colonyos.server.messages import (
    attributes,
    colonies,
    crons,
    generators,
    processes,
    workflows,
)

MESSAGE_TYPES = {
    **attributes.messages,
    **colonies.messages,
    **crons.messages,
    **generators.messages,
    **processes.messages,
    **workflows.messages,
}
