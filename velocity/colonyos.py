"""The ColonyOS database interface on VelocityDB: ColonyOSAdapter, its types and its constants."""

from velocity.py.colonyos import *  # noqa: F403
from velocity.py.colonyos import __all__ as __all__
