"""Counts in messages."""

_ENDINGS = {"ies": "y", "shes": "sh", "sses": "ss", "xes": "x", "s": ""}


def counted(count: float, plural: str, singular: str = "", *, separator: str = ",") -> str:
    """Format a count with its noun, such as "1 document" or "1,000 documents".

    Pass `singular` if it differs by more than a regular ending. `separator` groups the digits.
    """
    if count != 1:
        return f"{count:{separator}} {plural}"
    regular = (plural[: -len(end)] + one for end, one in _ENDINGS.items() if plural.endswith(end))
    return f"1 {singular or next(regular, plural)}"
