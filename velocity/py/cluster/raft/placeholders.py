"""The form of a cluster's settings in handshakes and configurations.

Protocol version 4 requires a number of voters and a level. So a placeholder stands for `None`,
unless the field `explicit` lists the setting. Nodes of 0.4.0 neither send nor keep that field.
"""

from collections.abc import Mapping
from typing import Any

Settings = Mapping[str, Any]

PLACEHOLDERS: Settings = {"replication_factor": 3, "default_consistency": "local"}


def pack_settings(settings: Settings) -> dict[str, Any]:
    """Return the fields `settings` and `explicit`."""
    unset = {name: value for name, value in PLACEHOLDERS.items() if settings[name] is None}
    explicit = [name for name, value in PLACEHOLDERS.items() if settings[name] == value]
    return {"settings": {**settings, **unset}, "explicit": explicit}


def unpack_settings(fields: Mapping[str, Any]) -> Settings:
    """Return the settings in a node's info or in a configuration. Empty if it has none."""
    explicit = fields["explicit"] if isinstance(fields.get("explicit"), list) else ()
    unset = [each for each in PLACEHOLDERS.items() if each[0] not in explicit]
    settings = fields.get("settings", {})
    return {name: None if (name, value) in unset else value for name, value in settings.items()}
