"""The former path of external/primitives.py, which backends' pickles of records name."""

import sys

from velocity.py.external import primitives

sys.modules[f"{__name__}.primitives"] = primitives
