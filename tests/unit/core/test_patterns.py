"""The core's pattern automaton gives the answers of the `regex` package."""

import random
import re

import pytest
import regex

import velocity
from velocity._core import filter as filter_module
from velocity._core.filter import Filter

# With the Kelvin sign, the long s and the Turkish i, which are cases of ASCII letters.
ALPHABET = "aaabbAkKsiI1_ -\n.]\x1c\0éÉß\u212a\u017f\u0130\u0131\u0663\u2028\U0001f600"
ATOMS = [
    *"aaabbbAksi1_ -]}#é\u212a\u017f\u0130ß\U0001f600...^$\n",
    *r"\d \D \w \W \s \S \b \B \A \Z \n \. \- \] \# \1 \x61 \p{L} \G (?i)".split(),
    "\\ ",
]
MEMBERS = [*"abAks1 -]^.#é\u212a\u0131", *r"a-k A-Z 1-é \d \W \s \] \n \b [:alpha:]".split()]
GROUPS = "( ( ( (?: (?: (?= (?! (?<= (?<! (?> (?i: (?-i: (?s: (?m: (?x: (?P<n> (?|".split()
QUANTIFIERS = "* + ? *? +? ?? *+ ?+ {2} {0} {1,} {2,} {,2} {1,3} {0,70} {1,2}? {,} {".split()
FLAGS = [re.I, re.M, re.S, re.X, re.A]


@pytest.fixture
def asked(monkeypatch):
    """The strings that the core has left to Python."""
    strings, finder = [], filter_module.pattern_finder

    def recording(*arguments):
        find = finder(*arguments)
        return lambda text: strings.append(text) or find(text)

    monkeypatch.setattr(filter_module, "pattern_finder", recording)
    return strings


def random_atom(chance, depth):
    draw = chance.random()
    if draw < 0.15:
        members = "".join(chance.choices(MEMBERS, k=chance.randint(1, 3)))
        return f"[{chance.choice(['', '^'])}{members}]"
    if draw < 0.35 and depth < 2:
        return f"{chance.choice(GROUPS)}{random_pattern(chance, depth + 1)})"
    return chance.choice(ATOMS)


def random_pattern(chance, depth=0):
    return "|".join(
        "".join(
            random_atom(chance, depth) + (chance.choice(QUANTIFIERS) * (chance.random() < 0.3))
            for _ in range(chance.randint(0 if depth else 1, 3))
        )
        for _ in range(chance.choice([1, 1, 1, 2]))
    )


def differences(seed, rounds, asked):
    """Return the cases with a wrong answer, and the share of answers that needed no Python."""
    chance, wrong, total = random.Random(seed), [], 0
    for _ in range(rounds):
        pattern = chance.choice(["", "", "", "", "(?i)", "(?xs)"]) + random_pattern(chance)
        options = "".join(letter for letter in "imsx" if chance.random() < 0.25)
        try:
            expected = regex.compile(pattern, sum(FLAGS["imsx".index(each)] for each in options))
        except regex.error:
            continue
        compiled = Filter.of_value({"$regex": pattern, "$options": options})
        for alphabet in [ALPHABET, ALPHABET[:16], pattern] * 8:
            text = "".join(chance.choices(alphabet, k=chance.randrange(7)))
            total += 1
            if compiled.matches_value(text) != bool(expected.search(text)):
                wrong.append((pattern, options, text))
    return wrong, 1 - len(asked) / total


@pytest.mark.parametrize("rounds", [600, pytest.param(6000, marks=pytest.mark.slow)])
def test_generated_patterns_match_as_in_python(rounds, asked):
    wrong, native = differences(rounds, rounds, asked)
    assert wrong == []
    assert native > 0.4


@pytest.mark.parametrize("flags", [0, re.I, re.A, re.I | re.A], ids=["none", "i", "a", "ia"])
def test_every_ascii_character_has_the_same_class_and_cases(flags, asked):
    texts = [chr(code) for code in range(128)]
    for pattern in r"\d \D \s \S \w \W . \b \B.\B [^k] [Z-a] [^\W\d] [^\S\n] (i)".split():
        compiled = Filter.of_value(re.compile(pattern, flags))
        expected = regex.compile(pattern, flags & re.I | (regex.A if flags & re.A else 0))
        found = [text for text in ["", *texts] if compiled.matches_value(text)]
        assert found == [text for text in ["", *texts] if expected.search(text)], pattern
    assert asked == []


def test_only_i_k_and_s_have_cases_outside_ascii():
    """The automaton relies on this property of the Unicode tables."""
    others = "".join(map(chr, range(128, 0x20000)))
    assert regex.findall(r"(?i)[\x00-HJL-RT-hjl-rt-\x7f]", others) == []


@pytest.mark.parametrize(
    ("pattern", "matching", "others", "left"),
    [
        ("w17 .*w2", ["w17 é w25"], ["w2 w17 ", "w17 \nw2"], []),
        (r"^\d{3}-\d{2,}$", ["123-45\n", "\u066312-45"], ["123-4", "x123-45"], ["\u066312-45"]),
        ("(?i)kelvin|watt", ["WATT", "\u212aelvin"], ["volt"], ["\u212aelvin"]),
        ("(?x) a \\  b  # and\n c", ["a bc"], ["abc"], []),
        ("^(?=.*cat)(?!.*dog)", ["a cat"], ["cat, dog", "a bird"], ["a cat", "cat, dog"]),
        ("a.{0,200}z", ["abz"], ["za", "a" + "b" * 201 + "z"], ["abz", "a" + "b" * 201 + "z"]),
        (r"(\w)-\1", ["a-a"], ["a-b", "a+a"], ["a-a", "a-b"]),
        ("^([a-z]+[.])+org$", ["a.bc.org"], ["a..org", "org"], []),
        ("^(a|aa)+$", ["aaa"], ["ab"], ["aaa", "ab"]),
        ("(?:cat){e<=1}", ["cut"], ["dog"], ["cut", "dog"]),
        (r"\p{Lu}", ["É"], ["é"], ["É", "é"]),
    ],
    ids=[
        *("gap", "classes", "cases", "verbose", "lookarounds", "long", "reference", "group"),
        *("ambiguous", "fuzzy", "property"),
    ],
)
def test_python_decides_only_uncertain_strings(pattern, matching, others, left, asked):
    with velocity.open() as db:
        notes = db.create_collection("notes")
        notes.put_many((text, {"text": text}) for text in matching + others)
        query = {"text": {"$regex": pattern}}
        assert sorted(each.id for each in notes.find(query)) == sorted(matching)
        assert [notes.count(query) for _ in range(4)] == [len(matching)] * 4
        assert notes.count({"text": {"$not": {"$regex": pattern}}}) == len(others)
    assert set(asked) == set(left)


def test_required_literal_is_found_at_every_offset(asked):
    for literal in ("x", "xy", "xéyxxyz", "xy" * 15 + "z"):
        compiled = Filter.of_value({"$regex": f"({literal})"})
        for before in range(20):
            for after in range(10):
                assert compiled.matches_value("x" * before + literal + "y" * after)
                assert not compiled.matches_value("w" * before + literal[:-1] + "w" * after)
    assert asked == []


def test_limits_of_the_automaton_do_not_change_answers():
    for size in (62, 63, 64, 200):
        for pattern in ("." + "a" * (size - 1), f".a{{{size - 1}}}"):
            compiled = Filter.of_value({"$regex": pattern})
            assert compiled.matches_value("a" * size)
            assert not compiled.matches_value("a" * (size - 1))
    assert Filter.of_value({"$regex": "(" * 40 + "a" + ")" * 40}).matches_value("a")
    assert Filter.of_value({"$regex": "a #" + "c" * 3000, "$options": "x"}).matches_value("a")
    assert Filter.of_value({"$regex": "\ud800|a"}).matches_value("a")


def test_version_1_of_regex_is_respected(monkeypatch):
    monkeypatch.setattr(regex, "DEFAULT_VERSION", regex.VERSION1)
    try:
        assert Filter.of_value({"$regex": "(?i)^strasse1$"}).matches_value("Straße1")
    finally:
        monkeypatch.undo()
        regex.purge()


def test_partial_index_still_rejects_a_pattern():
    with velocity.open() as db, pytest.raises(velocity.QueryError, match=r"\$regex"):
        db.create_collection("notes").create_index("n", where={"text": {"$regex": "a.b"}})
