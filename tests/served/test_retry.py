"""The client's retry policy, as a table."""

from itertools import product

import pytest

from velocity.py.client.retry import Action, Failure, RetryPolicy, Sharing, notice_is_proof
from velocity.py.client.server_info import ServerInfo

TIMEOUT = 10
# "late" is a failure more than the timeout after the first lost connection. * is any value.
TABLE = """
failure             call   addresses  mark  time   action
NOT_EXECUTED        *      *          *     early  RESEND
NOT_EXECUTED        *      *          *     late   TIME_OUT
DISCONNECTED        read   *          *     early  RESEND
DISCONNECTED        read   *          *     late   TIME_OUT
DISCONNECTED        write  *          no    *      RAISE
DISCONNECTED        write  *          yes   *      CHECK_MARK
UNRESPONSIVE        read   1          *     *      RAISE
UNRESPONSIVE        read   3          *     *      RESEND
UNRESPONSIVE        write  *          *     *      RAISE
OUTAGE_NOT_APPLIED  *      *          *     *      FAIL_OVER
OUTAGE_UNKNOWN      read   *          *     *      FAIL_OVER
OUTAGE_UNKNOWN      write  *          *     *      RAISE
"""
ROWS = [line.split() for line in TABLE.strip().splitlines()[1:]]


@pytest.mark.parametrize("failure", Failure)
def test_each_case_has_the_action_of_exactly_one_row(failure):
    for case in product([failure.name], ["read", "write"], "13", ["no", "yes"], ["early", "late"]):
        _, call, addresses, mark, time = case
        policy = RetryPolicy(call == "read", TIMEOUT, int(addresses), 0)
        assert policy.decide(Failure.NOT_EXECUTED, 100) is Action.RESEND
        action = policy.decide(failure, 100 + TIMEOUT + (time == "late"), mark == "yes")
        rows = [row for row in ROWS if all(row[n] in ("*", each) for n, each in enumerate(case))]
        assert [row[-1] for row in rows] == [action.name], case


def test_no_history_resends_a_write_that_may_have_been_applied_or_denies_its_effect():
    proofs = Failure.NOT_EXECUTED, Failure.OUTAGE_NOT_APPLIED
    for history, step, has_mark in product(product(Failure, repeat=4), [0, 6, 11], [False, True]):
        policy = RetryPolicy(False, TIMEOUT, 3, 0)
        for n, failure in enumerate(history):
            action = policy.decide(failure, n * step, has_mark)
            assert failure in proofs or action in (Action.RAISE, Action.CHECK_MARK)


def test_a_read_waits_once_for_each_unresponsive_server():
    policy = RetryPolicy(True, TIMEOUT, 3, 0)
    for now in (100, 200):
        assert policy.decide(Failure.UNRESPONSIVE, now) is Action.RESEND
        assert policy.decide(Failure.DISCONNECTED, now) is Action.RESEND
    assert policy.decide(Failure.UNRESPONSIVE, 300) is Action.RAISE


@pytest.mark.parametrize(("start", "end"), [(1, 11), (None, 15)])
def test_all_failovers_share_one_timeout(start, end):
    policy = RetryPolicy(True, TIMEOUT, 3, start)
    for now in (5, 8):
        policy.decide(Failure.OUTAGE_UNKNOWN, now)
        assert policy.failover_end == end


def test_the_notices_that_are_a_proof():
    cases = product(Sharing, [False, True])
    assert [case for case in cases if notice_is_proof(*case)] == [
        (Sharing.EXCLUSIVE, False),
        (Sharing.EXCLUSIVE, True),
        (Sharing.PIPELINED, True),
    ]


@pytest.mark.parametrize(
    ("fields", "pipelines_writes"),
    [
        ({}, False),
        ({"mailboxes": True}, True),
        ({"mailboxes": True, "mark": (0, 0)}, False),
    ],
)
def test_writes_are_pipelined_only_where_no_proof_is_lost(fields, pipelines_writes):
    assert ServerInfo(**fields).pipelines_writes is pipelines_writes
