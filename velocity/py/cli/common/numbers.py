"""Numbers as people read them."""

from __future__ import annotations

import re


def counted(count: int, plural: str) -> str:
    """Format a count with its noun, such as "1 document" or "1,000 documents"."""
    return f"1 {re.sub(r'(?<=sh)es$|s$', '', plural)}" if count == 1 else f"{count:,} {plural}"


def human_size(size: float) -> str:
    """Format a number of bytes with a binary unit, such as "1.5 MiB"."""
    units = ["B", "KiB", "MiB", "GiB", "TiB"]
    while abs(size) >= 1024 and len(units) > 1:
        size /= 1024
        units.pop(0)
    return f"{size:,.{int(units[0] != 'B')}f} {units[0]}"
