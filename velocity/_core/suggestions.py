"""Suggestions for misspelt names, for use in error messages."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

# They bound the time that building one message takes.
NAME_LENGTH_MAX = 64
CANDIDATES_MAX = 1000


def did_you_mean(name: object, candidates: Iterable[str]) -> str:
    """Return ". Did you mean 'x'?" for the nearest candidate, or "" if none is near.

    Case is ignored. Only the first CANDIDATES_MAX candidates are compared.
    """
    if not isinstance(name, str) or len(name) > NAME_LENGTH_MAX:
        return ""
    import difflib  # only errors need it

    folded = {each.casefold(): each for each in islice(candidates, CANDIDATES_MAX) if each != name}
    nearest = difflib.get_close_matches(name.casefold(), folded, n=1, cutoff=0.7)
    return f". Did you mean {folded[nearest[0]]!r}?" if nearest else ""
