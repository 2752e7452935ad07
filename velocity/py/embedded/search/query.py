"""Parses full-text queries into tantivy queries.

    words            any of the words; more and rarer matches rank higher
    "some words"     a phrase; "some words"~2 allows up to two words in between
    wor*             words with this prefix
    word~ word~2     words within edit distance 1 (2); a transposition counts as one edit
    +word -word      required, excluded
    title:word       only in this field
    word^2.5         boosts the score by this factor

Text without letters or digits is ignored. A word with several tokens (e-mail) is a phrase.
"""

import math
import re
import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from velocity._core.errors import QueryError
from velocity._core.suggestions import similar

FUZZY_MAX = 2  # edit distance; a greater one matches almost everything
SLOP_MAX = 100

_CLAUSE = re.compile(r'([+-]?)(?:([^\s":+-][^\s":]*):)?(?:"([^"]*)"(\S*)|([^\s"]+))')
_ENDING = re.compile(r"(.*?)(\*)?(?:~([^~^]*))?(?:\^([^^]*))?", re.DOTALL)


@dataclass
class HighlightTerms:
    """The terms to highlight in one field."""

    words: set[str] = field(default_factory=set)
    prefixes: set[str] = field(default_factory=set)
    fuzzy: set[tuple[str, int]] = field(default_factory=set)

    def matches(self, word: str) -> bool:
        return (
            word in self.words
            or any(word.startswith(prefix) for prefix in self.prefixes)
            or any(within_distance(word, other, most) for other, most in self.fuzzy)
        )


class QueryBuilder:
    """Builds one query.

    `boosts` maps the fields to search to their weights, and `names` to their names in the index.
    """

    def __init__(
        self,
        tantivy: Any,
        schema: Any,
        analyze: Callable[[str], list[str]],
        names: Mapping[str, str],
        boosts: Mapping[str, float],
    ) -> None:
        self._tantivy = tantivy
        self._schema = schema
        self._analyze = analyze
        self._names = names
        self._boosts = boosts
        self.terms: dict[str, HighlightTerms] = {}

    def build(self, text: str) -> Any:
        """Parse a query string. Raises QueryError."""
        if not isinstance(text, str):
            raise QueryError(f"search: text must be a string, got {type(text).__name__}")
        if text.count('"') % 2:
            raise QueryError(f'search: unclosed quote (") in {text!r:.200}')
        occurs = {
            "": self._tantivy.Occur.Should,
            "+": self._tantivy.Occur.Must,
            "-": self._tantivy.Occur.MustNot,
        }
        clauses = []
        for sign, name, phrase, ending, word in _CLAUSE.findall(text):
            if name and name not in self._names:
                word, name = f"{name}:{word}", ""  # not a field: a time or URL, for example
            query = self._clause(name, phrase, ending, word, wanted=sign != "-")
            if query is not None:
                clauses.append((occurs[sign], query))
        if not clauses:
            raise QueryError(f"search: text must contain at least one word, got {text!r:.200}")
        if all(occur == occurs["-"] for occur, _ in clauses):
            raise QueryError(
                f"search: text must contain a word that is not excluded, got {text!r:.200}"
            )
        return self._tantivy.Query.boolean_query(clauses)

    def _clause(self, name: str, phrase: str, ending: str, word: str, wanted: bool) -> Any:
        """Return the query for one clause over its fields, or None if it has no words."""
        parts = _ENDING.fullmatch(ending or word)
        base, star, near, boost = parts.groups() if parts else (word, None, None, None)
        sought = unicodedata.normalize("NFC", f"{phrase} {base}" if phrase else base)
        words = self._analyze(sought)  # in NFC, like the indexed text
        if not words:
            return None
        slop = _integer("~", near, SLOP_MAX if phrase else FUZZY_MAX) if near is not None else 0
        factor = _factor(boost) if boost is not None else 1.0
        query = self._tantivy.Query
        queries = []
        for each in [name] if name else self._boosts:
            one = self._words(each, words, bool(star), slop, bool(phrase), wanted)
            boosted = self._boosts.get(each, 1.0) * factor
            queries.append(one if boosted == 1.0 else query.boost_query(one, boosted))
        if len(queries) == 1:
            return queries[0]
        return query.boolean_query([(self._tantivy.Occur.Should, each) for each in queries])

    def _words(
        self, name: str, words: list[str], star: bool, near: int, phrase: bool, wanted: bool
    ) -> Any:
        """Return the query for words in one field."""
        query, at = self._tantivy.Query, self._names[name]
        terms = self.terms.setdefault(name, HighlightTerms()) if wanted else HighlightTerms()
        if near and not phrase:
            terms.fuzzy.update((word, near) for word in words)
            every = [(self._tantivy.Occur.Must, self._fuzzy(at, word, near)) for word in words]
            return query.boolean_query(every) if len(every) > 1 else every[0][1]
        terms.words.update(words[:-1] if star else words)
        if star:
            terms.prefixes.add(words[-1])
            if len(words) > 1:
                patterns = [*words[:-1], f"{words[-1]}.*"]  # letters and digits: nothing to escape
                return query.regex_phrase_query(self._schema, at, patterns)
            return query.fuzzy_term_query(self._schema, at, words[0], distance=0, prefix=True)
        if len(words) > 1:
            return query.phrase_query(self._schema, at, words, slop=near)
        return query.term_query(self._schema, at, words[0])

    def _fuzzy(self, at: str, word: str, near: int) -> Any:
        """Return a fuzzy query in which the exact word scores higher."""
        query, should = self._tantivy.Query, self._tantivy.Occur.Should
        exact = query.term_query(self._schema, at, word)
        resembling = query.fuzzy_term_query(self._schema, at, word, distance=near)
        return query.boolean_query([(should, exact), (should, resembling)])


def _integer(sign: str, text: str, most: int) -> int:
    """Parse the integer after an operator. It defaults to 1."""
    if not text:
        return 1
    if not text.isdecimal() or not 1 <= int(text) <= most:
        raise QueryError(
            f"search: {sign} must be followed by an integer from 1 to {most}, got {text!r:.80}"
        )
    return int(text)


def _factor(text: str) -> float:
    try:
        factor = float(text)
    except ValueError:
        factor = 0.0
    if not 0.0 < factor < math.inf:
        raise QueryError(f"search: a boost (^) must be a positive number, got {text!r:.80}")
    return factor


def chosen_fields(fields: Any, known: list[str]) -> dict[str, float]:
    """Return the fields to search and their weights.

    `fields` is None, a name, a list of names ("title^2") or a mapping of names to weights. Raises
    QueryError.
    """
    if fields is None:
        return dict.fromkeys(known, 1.0)
    if isinstance(fields, str):
        fields = [fields]
    chosen: dict[str, float] = {}
    if isinstance(fields, Mapping):
        for name, boost in fields.items():
            if isinstance(boost, bool) or not isinstance(boost, (int, float)):
                raise QueryError(
                    f"fields: the boost of {name!r:.80} must be a number, got {boost!r:.80}"
                )
            chosen[name] = _factor(str(boost))
    else:
        try:
            names = list(fields)
        except TypeError:
            raise QueryError(
                f"fields must be a string, a list or a dict, got {type(fields).__name__}"
            ) from None
        for each in names:
            if not isinstance(each, str):
                raise QueryError(f"fields must contain only strings, got {type(each).__name__}")
            name, _, boost = each.partition("^") if each not in known else (each, "", "")
            chosen[name] = _factor(boost) if boost else 1.0
    for name in chosen:
        if name not in known:
            raise QueryError(
                f"field {name!r:.80} is not declared with fulltext=True: expected one of "
                f"{', '.join(map(repr, known))}",
                suggestions=similar(name, known),
            )
    if not chosen:
        raise QueryError("fields must contain at least one field")
    return chosen


def within_distance(a: str, b: str, most: int) -> bool:
    """Whether the edit distance of two strings is at most `most`.

    Insertions, deletions, substitutions and adjacent transpositions count (optimal string
    alignment).
    """
    if abs(len(a) - len(b)) > most:
        return False
    before: list[int] = []
    above = list(range(len(b) + 1))
    for i, letter in enumerate(a, 1):
        row = [i]
        for j, other in enumerate(b, 1):
            cost = min(above[j] + 1, row[j - 1] + 1, above[j - 1] + (letter != other))
            if i > 1 and j > 1 and letter == b[j - 2] and a[i - 2] == other:
                cost = min(cost, before[j - 2] + 1)
            row.append(cost)
        if min(row) > most:
            return False
        before, above = above, row
    return above[-1] <= most
