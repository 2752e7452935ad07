"""The former path of `velocity.copy`, which the stored jobs of schedulers name."""

import sys

from velocity.py.tools.copying import copy

sys.modules[f"{__name__}.copy"] = copy
