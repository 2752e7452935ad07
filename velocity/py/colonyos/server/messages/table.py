"""All message types."""

from __future__ import annotations

from velocity.py.colonyos.server.messages import (
    colonies,
)

MESSAGE_TYPES = {
    **colonies.messages,
}
