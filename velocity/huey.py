"""Huey on VelocityDB: VelocityHuey and its storage. Requires the `huey` extra."""

from importlib.util import find_spec

from velocity.py.runtime.extras import missing_extra

if find_spec("huey") is None:
    raise ImportError(missing_extra("velocity.huey", "Huey", "huey"), name="huey")

from velocity.py.integrations.huey.api import VelocityHuey
from velocity.py.integrations.huey.storage import VelocityStorage

__all__ = ["VelocityHuey", "VelocityStorage"]
