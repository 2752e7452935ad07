"""Huey on VelocityDB: VelocityHuey and its storage. Requires the `huey` extra."""

from importlib.util import find_spec

if find_spec("huey") is None:
    raise ImportError("velocity.huey requires Huey. Install velocitydb[huey]", name="huey")

from velocity.py.integrations.huey.api import VelocityHuey
from velocity.py.integrations.huey.storage import VelocityStorage

__all__ = ["VelocityHuey", "VelocityStorage"]
