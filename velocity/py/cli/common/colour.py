"""Coloured output through rich, which is part of the extra `cli`."""

from __future__ import annotations

import os
import shutil
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.console import Console


def rich_console() -> Console | None:
    """Return a console for standard output, or None if rich is not installed."""
    try:
        from rich.console import Console  # slow to import
    except ImportError:
        return None
    size = shutil.get_terminal_size()
    return Console(
        color_system=None if os.environ.get("NO_COLOR") else "auto",
        width=size.columns,
        height=size.lines,
        force_jupyter=False,
    )
