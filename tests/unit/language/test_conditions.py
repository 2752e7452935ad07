"""The key range that the planner derives from an anchored regular expression."""

import pytest

from velocity.py.language.conditions import conditions_of

PREFIXES = {
    "^abc": "abc",
    r"^1\.2": "1.2",
    r"^1\.2\-\+\\": "1.2-+\\",
    r"^1\.*": "1",
    r"^1\.+": "1.",
    r"^1\.?2": "1",
    "^ab*": "a",
    "^ab{0,2}": "a",
    "^ab(?#comment)*": "a",
    "^ab(?i)?": "a",
    "^ab(?x) *": "a",
    "^ab(?:c)*": "ab",
    "^ab(c)*": "ab",
    "^a[.]b": "a",
    "^a.b": "a",
    "^a$": "a",
    r"^a\d": "a",
    r"^a\Bb": "a",
    "^é\\.": "é.",
}
WITHOUT_PREFIX = ["abc", "^", "^.a", r"^\d", "^a*", r"^\.*", "^(?i)ab", "^ab|c", r"^\w\.", "^[a]b"]


def limits(pattern):
    return conditions_of({"version": {"$regex": pattern}}).paths["version"]


@pytest.mark.parametrize("pattern", PREFIXES)
def test_anchored_prefix_gives_a_range(pattern):
    found, prefix = limits(pattern), PREFIXES[pattern]
    assert (found.low.value, found.low.included) == (prefix, True)
    assert found.high.value == prefix[:-1] + chr(ord(prefix[-1]) + 1) and not found.high.included
    assert not found.exact


@pytest.mark.parametrize("pattern", WITHOUT_PREFIX)
def test_pattern_without_a_prefix_gives_no_range(pattern):
    assert not limits(pattern).usable
