"""A short run of the cluster's soak test, and the violations that its audit must report."""

import pytest

from support.cluster.scheduler.audit import violations
from support.cluster.scheduler.soak import soak
from support.seeds import SEED


@pytest.mark.slow
def test_each_effect_is_applied_once_under_every_fault(tmp_path):
    assert soak(tmp_path, SEED, seconds=0)["accepted"]


def effect(token, turn):
    return {"token": token, "fence": 1, "key": "k", "turn": turn, "accounts": ["x", "y"]}


def reports(*tokens):
    return {"reports": {it: {"body": {"token": it}, "result": 1} for it in tokens}}


EVENTS = {
    "sent": [["a", "b"], ["c"], ["rejected"], ["unknown 1", "unknown 2"]],
    "accepted": [["a", "b"], ["c"]],
    "not-applied": [["rejected"]],
    "transfers": [["a", 1]],
    "reports": [],
    "lease": [["lock", 1, 0.0, 1.0], ["lock", 2, 1.5, 2.0]],
    "increment": [["lock", 1, 1], ["lock", 2, 2]],
}
STORED = {
    "effects": {"1": effect("a", 1), "2": effect("b", 2)},
    "accounts": {"x": {"n": -2}, "y": {"n": 2}},
    "fenced": {"lock": {"n": 2}},
    **reports("c"),
}


@pytest.mark.parametrize(
    ("events", "stored", "symptom"),
    [
        ({}, reports(), "had no effect"),
        ({}, reports("c", "rejected"), "rejected jobs"),
        ({}, reports("c", "a"), "repeated"),
        ({}, reports("c", "unknown 1"), "not atomic"),
        ({"reports": [["c", 2]]}, {}, "confirmed"),
        ({}, {"accounts": {"x": {"n": -1}, "y": {"n": 1}}}, "balances"),
        ({}, {"effects": {"1": effect("a", 2), "2": effect("b", 1)}}, "overtaken"),
        ({"lease": [["lock", 1, 0.0, 1.0], ["lock", 2, 0.5, 2.0]]}, {}, "lease"),
        ({"lease": [["lock", 1, 0.0, 1.0], ["lock", 1, 1.5, 2.0]]}, {}, "lease"),
        ({"increment": [["lock", 1, 1], ["lock", 2, 1]]}, {}, "increment"),
        ({}, {"fenced": {"lock": {"n": 1}}}, "increment"),
    ],
)
def test_the_audit_reports_a_violation(events, stored, symptom):
    [violation] = violations(EVENTS | events, STORED | stored)
    assert symptom in violation
