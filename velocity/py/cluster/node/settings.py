"""Converts between a Config and the settings of a cluster (raft/settings.py)."""

from velocity._core.errors import ConfigError
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.placeholders import PLACEHOLDERS, Settings
from velocity.py.cluster.raft.settings import DEFAULTS
from velocity.py.config.settings import Config


def settings_in(config: Config) -> Settings:
    """Return a node's own values."""
    return {
        "replication_factor": config.replication_factor,
        "quorum_size": config.quorum_size,
        "default_consistency": config.default_consistency and config.default_consistency.value,
    }


def changed(settings: Settings, changes: Settings) -> Settings:
    """Return a copy with these changes. Raises ConfigError if the result is invalid."""
    for name in changes:
        if name not in DEFAULTS:
            raise ConfigError(
                f"{name!r:.80} is not a cluster setting: expected one of {', '.join(DEFAULTS)}"
            )
    return settings_in(Config(**{**settings, **changes}))


def check_recordable(members: Members, changes: Settings) -> None:
    """Raise ConfigError if a member could not tell a new value from a placeholder."""
    old = [
        name for name, info in members.info.items() if "speaks" in info and "explicit" not in info
    ]
    for name, placeholder in PLACEHOLDERS.items():
        if old and name in changes and changes[name] in (None, placeholder):
            raise ConfigError(
                f"{name}={changes[name]!r} requires a release after 0.4.0 on all nodes. Upgrade "
                f"{', '.join(old)} first"
            )
