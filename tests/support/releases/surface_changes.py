"""Compares two API surfaces for changes that would break a program. Additions are compatible."""

from collections.abc import Iterator
from typing import NamedTuple

from support.releases.surface_commands import Flag, Positionals
from support.releases.surface_names import Entry
from support.releases.surface_signatures import (
    ORDINARY,
    POSITIONAL_ONLY,
    VAR_KEYWORD,
    VAR_POSITIONAL,
    Signature,
)

POSITIONAL = (POSITIONAL_ONLY, ORDINARY)
VARIADIC = (VAR_POSITIONAL, VAR_KEYWORD)


class Parameter(NamedTuple):
    name: str
    kind: str
    default: str | None = None


def breaking_changes(old: Entry, new: Entry) -> Iterator[str]:
    """Describe each breaking change, except in modules that `new` has skipped."""
    for name, entry in old["names"].items():
        if name in new["names"]:
            yield from _name_changes(name, entry, new["names"][name])
        elif name.rpartition(".")[0] not in new["skipped"]:
            yield f"{name}: removed"
    for words, entry in old["commands"].items():
        name = f"velocity {words}".strip()
        if words in new["commands"]:
            yield from _command_changes(name, entry, new["commands"][words])
        else:
            yield f"{name}: removed"


def _name_changes(name: str, old: Entry, new: Entry) -> Iterator[str]:
    if old.keys() - new.keys():
        yield f"{name}: became another kind of object"
    elif "function" in old:
        yield from signature_changes(name, old["function"], new["function"])
    elif "members" in old:
        yield from _class_changes(name, old, new)
    elif old["value"] not in ("any", new["value"]):
        yield f"{name}: changed from {old['value']} to {new['value']}"


def _class_changes(name: str, old: Entry, new: Entry) -> Iterator[str]:
    for base in sorted(set(old["is"]) - set(new["is"])):
        yield f"{name}: lost the base class {base}"
    for method in sorted(set(new.get("abstract", ())) - set(old.get("abstract", ()))):
        yield f"{name}.{method}: became abstract"
    for member, value in old.get("values", {}).items():
        if (member, value) not in new["values"].items():
            yield f"{name}.{member}: lost the value {value!r}"
    if "match" in old and old["match"] != new["match"][: len(old["match"])]:
        yield f"{name}: __match_args__ changed from {old['match']} to {new['match']}"
    yield from signature_changes(name, old.get("call"), new.get("call"))
    for member, before in old["members"].items():
        after = new["members"].get(member)
        if member not in new["members"]:
            yield f"{name}.{member}: removed"
        elif not isinstance(before, str) and not isinstance(after, str):
            yield from signature_changes(f"{name}.{member}", before, after)
        elif before != after:
            yield f"{name}.{member}: became another kind of member"


def signature_changes(name: str, old: Signature, new: Signature) -> Iterator[str]:
    """Describe each change that would break a call of the function `name`."""
    if old is None:
        return
    if new is None:
        yield f"{name}: the signature is unavailable"
        return
    before = [Parameter(*row) for row in old]
    after = [Parameter(*row) for row in new]
    for position, parameter in enumerate(before):
        if change := _parameter_change(parameter, position, after):
            yield f"{name}({parameter.name}): {change}"
    known = {each.name for each in before}
    positional_only = sum(each.kind == POSITIONAL_ONLY for each in before)  # may be renamed
    for each in after[positional_only:]:
        if each.name not in known and each.kind not in VARIADIC and each.default is None:
            yield f"{name}({each.name}): added without a default"


def _parameter_change(old: Parameter, position: int, parameters: list[Parameter]) -> str | None:
    kinds = {each.kind for each in parameters}
    if old.kind in VARIADIC:
        return None if old.kind in kinds else "removed"
    if old.kind in POSITIONAL:
        positional = [each for each in parameters if each.kind in POSITIONAL]
        new = positional[position] if position < len(positional) else None
        if new is None or (old.kind == ORDINARY and new.name != old.name):
            return "moved or removed"
    else:
        new = next((each for each in parameters if each.name == old.name), None)
        if new is None:
            return None if VAR_KEYWORD in kinds else "removed"
    if new.kind == POSITIONAL_ONLY and old.kind != POSITIONAL_ONLY:
        return "became positional-only"
    if old.default in (None, new.default):
        return None
    if new.default is None:
        return "became required"
    return f"the default changed from {old.default} to {new.default}"


def _command_changes(name: str, old: Entry, new: Entry) -> Iterator[str]:
    for flag, entry in old["flags"].items():
        if flag not in new["flags"]:
            yield f"{name} {flag}: removed"
        elif change := _flag_change(Flag(*entry), Flag(*new["flags"][flag])):
            yield f"{name} {flag}: {change}"
    for flag in new["required"]:
        may_be_alias = old["required"] and flag not in old["flags"]
        if flag not in old["required"] and not may_be_alias:
            yield f"{name} {flag}: became required"
    before, after = Positionals(*old["arguments"]), Positionals(*new["arguments"])
    is_narrower = after.minimum > before.minimum or after.maximum < before.maximum
    if is_narrower or _lost_choices(before.choices, after.choices):
        yield f"{name}: the arguments changed from {before} to {after}"


def _flag_change(old: Flag, new: Flag) -> str | None:
    if old.takes_value != new.takes_value:
        return "requires a value" if new.takes_value else "takes no value"
    if lost := _lost_choices(old.choices, new.choices):
        return f"lost the choices {lost}"
    if old.defaults and new.defaults and old.defaults[-1] not in new.defaults:
        return f"the default changed from {old.defaults[-1]} to {new.defaults[-1]}"
    return None


def _lost_choices(old: list[str], new: list[str]) -> list[str]:
    return sorted(set(old) - set(new)) if new else []  # without choices, any value is accepted
