"""The settings that belong to a cluster rather than to a node.

Each node reports its own values in its info, and the configuration records those of the cluster.
A node cannot tell a default from a forgotten setting, so `None` never changes a recorded value.
"""

from collections import Counter
from typing import Any

from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.placeholders import PLACEHOLDERS, Settings, unpack_settings
from velocity.py.records.enums import VOTERS_FEW, VOTERS_MANY

DEFAULTS: Settings = dict.fromkeys(["replication_factor", "quorum_size", "default_consistency"])
_LEVELS = "local", "eventual", "quorum", "strong"


def is_valid(settings: Any) -> bool:
    """Whether a peer has sent valid settings. A later release may have more of them."""
    if not isinstance(settings, dict) or not settings.keys() >= DEFAULTS.keys():
        return False
    factor, quorum, level = (settings[name] for name in DEFAULTS)
    least, most = 1 if quorum is None else quorum, VOTERS_FEW if factor is None else factor
    return type(most) is type(least) is int and 1 <= least <= most and level in (None, *_LEVELS)


def settings_of(members: Members) -> Settings:
    """Return the recorded settings, or else those of most members. Empty if none has reported."""
    if members.settings or not _reported(members, "quorum_size"):
        return members.settings
    found = {name: _most_common(_reported(members, name)) for name in DEFAULTS}
    factor, quorum, voters = found["replication_factor"], found["quorum_size"], len(members.voters)
    if voters > (factor or VOTERS_MANY) or (quorum or 0) > (factor or VOTERS_FEW):
        found["replication_factor"] = max(voters, quorum or 0)
    return found


def in_effect(members: Members, name: str, own: Any) -> Any:
    """Return the cluster's value of a setting, or the node's `own` if the cluster has none."""
    return members.settings.get(name) or own


def with_settings(before: Members, members: Members) -> Members:
    """Record the first settings, or a new value with which the last member has just restarted.

    A value on which the members merely agree again, as after one was added, changes nothing.
    """
    if not members.settings:
        started = members.without(*(name for name in members.all if not _own(members, name)))
        return members._replace(settings=settings_of(members), agreed=_unanimous(started))
    if members == before:
        return members
    # In a configuration of 0.4.0, an agreed value may be a placeholder.
    unset = {name for name in PLACEHOLDERS if members.settings[name] is None}
    agreed = dict(before.agreed.items() - {(name, PLACEHOLDERS[name]) for name in unset})
    earlier, now = {**agreed, **_unanimous(before)}, _unanimous(members)
    changes = dict(now.items() - earlier.items() - DEFAULTS.items())
    members = members._replace(agreed={**earlier, **now})
    return with_changes(members, changes) if changes else members


def with_changes(members: Members, changes: Settings) -> Members:
    """Return a copy with changed settings, or `members` if they would be invalid."""
    settings = {**members.settings, **changes}
    return members._replace(settings=settings) if is_valid(settings) else members


def settings_alert(members: Members) -> str | None:
    """Return an alert if the cluster's settings cannot be met, or those of members differ.

    A setting that no member specifies is left to the cluster.
    """
    if (quorum := members.settings.get("quorum_size") or 0) > len(members.all):
        return (
            f"warning: writes to quorum collections fail, because quorum_size={quorum} exceeds the "
            f"number of members ({len(members.all)}). Add nodes, or lower it with "
            "`velocity cluster settings`"
        )
    differences = [
        f"{node} has {name}={own[name]!r}, but the cluster has {value!r}"
        for name, value in settings_of(members).items()
        if any(_reported(members, name))
        for node in members.all
        if (own := _own(members, node)).get(name, value) != value
    ]
    if not differences:
        return None
    return (
        f"warning: {'; '.join(differences)}. Correct the configuration of each node, or change the "
        "cluster's with `velocity cluster settings`"
    )


def _own(members: Members, node: str) -> Settings:
    """Return a member's own values, without those that a node of 0.4.0 may not have specified."""
    info = members.info.get(node, {})
    unknown = () if "explicit" in info else PLACEHOLDERS.items()
    values = unpack_settings(info)
    return {name: values[name] for name in values if (name, info["settings"][name]) not in unknown}


def _reported(members: Members, name: str) -> Counter[Any]:
    return Counter(own[name] for node in members.all if name in (own := _own(members, node)))


def _unanimous(members: Members) -> Settings:
    return {
        name: value
        for name in DEFAULTS
        for value, count in _reported(members, name).items()
        if count == len(members.all)
    }


def _most_common(counts: Counter[Any]) -> Any:
    """The stronger value wins a tie, and any value wins it against `None`."""

    def rank(value: Any) -> tuple[int, int]:
        return counts[value], _LEVELS.index(value) if value in _LEVELS else value or -1

    return max(counts, key=rank, default=None)
