"""Numbers as people read them."""


def human_size(size: float) -> str:
    """Format a number of bytes with a binary unit, such as "1.5 MiB"."""
    units = ["B", "KiB", "MiB", "GiB", "TiB"]
    while abs(size) >= 1024 and len(units) > 1:
        size /= 1024
        units.pop(0)
    return f"{size:,.{int(units[0] != 'B')}f} {units[0]}"


def human_duration(seconds: float) -> str:
    """Format a number of seconds, such as "12.5 ms" or "3 h 20 min"."""
    if not seconds:
        return "0 s"
    for factor, unit, limit in ((1e6, "µs", 999.5), (1e3, "ms", 999.5), (1, "s", 59.95)):
        if seconds * factor < limit:
            return f"{seconds * factor:.3g} {unit}"
    minutes, rest = divmod(round(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    if days:
        return f"{days:,} d {hours} h"
    return f"{hours} h {minutes} min" if hours else f"{minutes} min {rest} s"
