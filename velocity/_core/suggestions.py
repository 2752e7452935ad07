"""Suggestions for misspelt names, for use in error messages."""

from collections.abc import Collection, Iterable
from itertools import islice

from velocity._core.errors import VelocityError, advice_text

# They bound the time that building one message takes.
NAME_LENGTH_MAX = 64
CANDIDATES_MAX = 1000

# Common guesses for which the most similar spelling is wrong or does not exist.
_SYNONYMS = {
    "$mean": "$avg", "$average": "$avg", "$notin": "$nin", "integer": "int",
    "mode": "storage_mode", "sync": "sync_writes", "path": "data_dir",
    "health": "status", "list": "collections", "dump": "export",
}  # fmt: skip


def nearest(name: object, candidates: Iterable[str]) -> str | None:
    """Return the candidate that `name` most likely stands for, or None if none is near.

    Case is ignored. Only the first CANDIDATES_MAX candidates are compared.
    """
    if not isinstance(name, str) or len(name) > NAME_LENGTH_MAX:
        return None
    import difflib  # only errors need it

    folded = {each.casefold(): each for each in islice(candidates, CANDIDATES_MAX) if each != name}
    text = name.casefold()
    transposed = (text[:i] + text[i + 1] + text[i] + text[i + 2 :] for i in range(len(text) - 1))
    for guess in (text, _SYNONYMS.get(text, text), *transposed):
        if guess in folded:
            return folded[guess]
    close = difflib.get_close_matches(text, folded, n=1, cutoff=0.7)
    return folded[close[0]] if close else None


def similar(name: object, candidates: Iterable[str]) -> tuple[str, ...]:
    """Return the `suggestions` of an error about an unknown name."""
    found = nearest(name, candidates)
    return () if found is None else (found,)


def unknown_name_error[E: VelocityError](
    kind: type[E], problem: str, name: object, known: Collection[str]
) -> E:
    """Return an error that suggests the nearest known name, or lists them if none is near."""
    found = similar(name, known)
    return kind(problem if found else problem + suggest_or_list(name, known), suggestions=found)


def did_you_mean(name: object, candidates: Iterable[str]) -> str:
    """Return ". Did you mean 'x'?" or "", for a message that is not a VelocityError's."""
    return advice_text(similar(name, candidates))


def suggest_or_list(name: object, candidates: Collection[str]) -> str:
    """Like `did_you_mean`, but return ": expected one of a, b" if no candidate is near."""
    return did_you_mean(name, candidates) or f": expected one of {', '.join(candidates)}"
