"""The sort of `find` and `find_one` on the wire, which ends with the id only if it says so."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from velocity._core.arguments import AnyTies
from velocity._core.limits import checked
from velocity.py.language.arguments import SORT_FIELDS_MAX, any_ties
from velocity.py.language.id_field import ID

_BY_ID = ID, f"-{ID}", (ID, 1), (ID, -1), [ID, 1], [ID, -1]


def convert_sort(convert: Callable[[Any], Any], args: list[Any], kwargs: dict[str, Any]) -> None:
    """Replace the sort among the arguments of a call."""
    if len(args) > 1:
        args[1] = convert(args[1])
    elif "sort" in kwargs:
        kwargs["sort"] = convert(kwargs["sort"])


def sent_sort(sort: Any) -> Any:
    """Like `ending_with_id`, in the caller's form. The server rejects an invalid sort."""
    if sort is None:
        return None
    if type(sort) is AnyTies:
        return sort.given
    if isinstance(sort, str):
        return sort if sort.removeprefix("-") == ID else [sort, ID]
    if isinstance(sort, (list, tuple)):
        is_open = 0 < len(sort) < SORT_FIELDS_MAX and not any(map(_BY_ID.__contains__, sort))
        return [*sort, ID] if is_open else sort
    if isinstance(sort, Mapping):
        return {**sort, ID: 1} if 0 < len(sort) < SORT_FIELDS_MAX and ID not in sort else sort
    return sent_sort(list(checked(sort))) if isinstance(sort, Iterator) else sort


def received_sort(sort: Any) -> Any:
    """Undo `sent_sort`, so that plans and logs are those of the caller's form."""
    if isinstance(sort, (list, dict)) and 1 < len(sort) <= SORT_FIELDS_MAX:
        *fields, last = sort
        if last == ID and isinstance(sort, list) and not any(map(_BY_ID.__contains__, fields)):
            return fields[0] if len(fields) == 1 and isinstance(fields[0], str) else fields
        if last == ID and isinstance(sort, dict) and type(sort[ID]) is int and sort[ID] == 1:
            return {path: sort[path] for path in fields}
    return any_ties(sort)
