"""Converts between a Config and the settings of a cluster (raft/settings.py)."""

from velocity._core.errors import ConfigError
from velocity.py.cluster.raft.settings import DEFAULTS, Settings
from velocity.py.config.settings import Config


def settings_in(config: Config) -> Settings:
    """Return a node's own values."""
    return {
        "replication_factor": config.replication_factor,
        "quorum_size": config.quorum_size,
        "default_consistency": config.default_consistency.value,
    }


def changed(settings: Settings, changes: Settings) -> Settings:
    """Return a copy with these changes. Raises ConfigError if the result is invalid."""
    for name in changes:
        if name not in DEFAULTS:
            raise ConfigError(
                f"{name!r:.80} is not a cluster setting: expected one of {', '.join(DEFAULTS)}"
            )
    return settings_in(Config(**{**settings, **changes}))
