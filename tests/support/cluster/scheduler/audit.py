"""Compares what a cluster has stored with the journal of its clients."""

from collections import Counter, defaultdict
from itertools import chain, pairwise

from support.cluster.scheduler.client import ACCOUNTS, EFFECTS, FENCED, REPORTS, TRANSFERS


def violations(events, stored):
    """Yield a description of each violation.

    Args:
        events: By kind, the values of each event of the journal.
        stored: By collection and id, the fields of each document.
    """
    for check in _effects, _balances, _order_of_keys, _leases, _counters:
        yield from check(events, stored)


def _tokens(events, kind):
    return set(chain.from_iterable(events[kind]))


def _sorted_groups(rows):
    groups = defaultdict(list)
    for name, *values in sorted(rows):
        groups[name].append(values)
    return groups.items()


def _effects(events, stored):
    effects = [(each["token"], each["fence"]) for each in stored[EFFECTS].values()]
    effects += [
        (it["body"]["token"], it["result"]) for it in stored[REPORTS].values() if "body" in it
    ]
    applied = Counter(token for token, _ in effects)
    possible = _tokens(events, "sent") - _tokens(events, "not-applied")
    confirmed = set(map(tuple, events[TRANSFERS] + events[REPORTS]))
    for problem, found in {
        "accepted jobs had no effect": _tokens(events, "accepted") - applied.keys(),
        "rejected jobs had an effect": applied.keys() - possible,
        "effects were repeated": [token for token, count in applied.items() if count > 1],
        "confirmed completions are not stored": confirmed - set(effects),
        "puts were not atomic": [
            tokens for tokens in events["sent"] if len({it in applied for it in tokens}) > 1
        ],
    }.items():
        if found:
            yield f"{len(found)} {problem}, beginning with {sorted(found)[:5]}"


def _balances(events, stored):
    expected = Counter()
    for effect in stored[EFFECTS].values():
        expected.update(dict(zip(effect["accounts"], (-1, 1))))
    found = Counter({id: account["n"] for id, account in stored[ACCOUNTS].items()})
    if found != expected:
        yield f"the balances must be {expected}, got {found}"


def _order_of_keys(events, stored):
    """Each key has one producer. A put with an unknown outcome may follow a later one."""
    accepted = _tokens(events, "accepted")
    keyed = [it for it in stored[EFFECTS].values() if it["key"] and it["token"] in accepted]
    for key, turns in _sorted_groups((it["key"], it["turn"], it["token"]) for it in keyed):
        for (_, first), (_, second) in pairwise(turns):
            if first > second:
                yield f"job {first} of key {key} has overtaken {second}"


def _leases(events, stored):
    for name, leases in _sorted_groups(events["lease"]):
        for (fence, _, ended), (next_fence, began, _) in pairwise(leases):
            if fence == next_fence or began < ended:
                yield f"the lease of {name} with fence {next_fence} does not follow that of {fence}"


def _counters(events, stored):
    for name, increments in _sorted_groups(events["increment"]):
        values = [value for _, value in increments]
        if values != sorted(set(values)) or stored[FENCED][name]["n"] < values[-1]:
            yield f"an increment under lock {name} was lost"
