"""Queries that would run for days, so that a test of their interruption needs no timing."""

from support.threads import active_functions

_NUMBERS = {"$range": [0, {"$add": [10_000, {"$multiply": [0, "$n"]}]}]}


def _summed(each):
    return {"$reduce": {"input": _NUMBERS, "initialValue": 0, "in": {"$add": ["$$value", each]}}}


ENDLESS = _summed(_summed(_summed(1)))  # an expression, for a document with a number `n`
ENDLESS_FILTER = {"$expr": {"$lt": [ENDLESS, 0]}}
ENDLESS_PIPELINE = [{"$set": {"total": ENDLESS}}]


def is_evaluating():
    """Return whether a thread of this process is evaluating ENDLESS."""
    return ("velocity.py.language.expressions.variables", "call") in active_functions()
