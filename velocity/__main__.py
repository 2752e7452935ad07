"""python -m velocity: the command line."""

import sys

from velocity.py.tools.cli import main

sys.exit(main())
