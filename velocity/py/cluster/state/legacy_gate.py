"""Keeps native values out of all legacy collections while a member may run 0.4.0."""

from velocity._core.engine import Engine, set_strict_legacy
from velocity.py.cluster.raft.capabilities import ONE_VALUE_MODEL
from velocity.py.cluster.raft.members import Members


def follow_members(engine: Engine, members: Members) -> None:
    """Let an engine accept what the nodes of this configuration accept."""
    set_strict_legacy(engine, not ONE_VALUE_MODEL.is_in(members.version))
