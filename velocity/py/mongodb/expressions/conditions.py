"""Translates the $expr of a query, which must not fail: that would end a cursor or a transaction.

The guards are tested first instead. A document that fails one matches, and our engine decides.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import bson

from velocity.py.language.expressions.values import MISSING
from velocity.py.mongodb.expressions.code import Code, op
from velocity.py.mongodb.expressions.operators import OPERATORS
from velocity.py.mongodb.expressions.terms import Term, UntranslatableError
from velocity.py.mongodb.expressions.translator import Translator, bounded
from velocity.py.mongodb.layout import Stored

_DEPTH_MAX = 100  # levels of BSON


def translate_condition(spec: Any) -> tuple[Stored, bool]:
    """Return a query that matches at least what a $expr does, and whether it matches no more."""
    translator = _Condition()
    try:
        code = translator.term(spec).code
        bson.encode({"": code})
    except UntranslatableError, UnicodeEncodeError:
        return {}, False
    if translator.guards:
        branches = [{"case": op("not", each), "then": True} for each in translator.guards]
        code = {"$switch": {"branches": branches, "default": code}}
    return ({"$expr": code}, not translator.guards) if _depth(code) < _DEPTH_MAX else ({}, False)


def _depth(code: Code) -> int:
    parts = code.values() if isinstance(code, dict) else code if isinstance(code, list) else ()
    return 1 + max(map(_depth, parts), default=0)


class _Condition(Translator):
    """Collects the guards, each after those of its operands."""

    def __init__(self) -> None:
        super().__init__(OPERATORS)
        self.guards: list[Code] = []

    def guard(self, condition: Code, code: Code) -> Code:
        self.expect(condition)
        return code

    def expect(self, condition: Code) -> None:
        self.guards.append(bounded(condition))

    @contextmanager
    def assuming(self, condition: Code) -> Iterator[None]:
        start = len(self.guards)
        yield
        self.guards[start:] = [op("cond", condition, each, True) for each in self.guards[start:]]

    def let(self, body: Callable[..., Code], *codes: Code) -> Code:
        return body(*codes)

    def with_variables(self, variables: Mapping[str, Term]) -> Translator:
        raise UntranslatableError("a variable")

    def choice(self, term: Term) -> Code:
        """MongoDB would evaluate the constants that result before any guard."""
        if term.constant is not MISSING or not term.types:
            raise UntranslatableError("a constant condition")
        return term.code
