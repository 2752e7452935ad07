"""Edit programs produce the bytes that Python's operators and the encoder produce."""

import random
import struct

import pytest

from support import random_updates
from velocity import QueryError
from velocity._core.codec import Codec
from velocity.py.language.updates import read_update

pytestmark = pytest.mark.unsampled


def edited(codec, fields, update):
    """Return the edited body, or None if the core declines."""
    program = codec.encode_edits(update)
    return program and codec.edit(codec.encode(fields), program)


def compare(codec, fields, update):
    """Return whether the update is valid. The core must decline exactly the invalid ones."""
    body = edited(codec, fields, update)
    try:
        expected = read_update(update).apply(fields, "d")
    except QueryError:
        assert body is None, update
        return False
    assert body == codec.encode(expected), (fields, update)
    return True


@pytest.mark.parametrize(
    ("seed", "count"), [(1, 300), pytest.param(2, 3000, marks=pytest.mark.slow)]
)
def test_random_updates(seed, count):
    rng, codec, valid = random.Random(seed), Codec(), 0
    for _ in range(count):
        fields = random_updates.document(rng)
        valid += sum(compare(codec, fields, random_updates.update(rng, fields)) for _ in range(8))
    assert 4 * count < valid < 8 * count


def test_every_pair_of_values():
    codec, values = Codec(), [*random_updates.SCALARS, [], [1], [1.0, 2], {}, {"a": 1}, {"b": 0}]
    for stored in values:
        for given in values:
            for operator in ("$inc", "$mul", "$min", "$max"):
                compare(codec, {"a": stored}, {operator: {"a": given}})
            assert compare(codec, {"a": [stored]}, {"$addToSet": {"a": given}})
            assert compare(codec, {"a": [stored]}, {"$pullAll": {"a": [given]}})


def test_uncovered_updates_are_declined():
    codec = Codec()
    too_many = {"$inc": {f"n{n}": 1 for n in range(65)}}
    for update in [*random_updates.UNCOVERED, too_many, {"$inc": {"n" * 1025: 1}}, {}, [], None]:
        assert codec.encode_edits(update) is None, update


def test_sizes_and_counts_change_their_width():
    codec = Codec()
    for size in range(235, 260):
        fields = {"a": {"b": [{"c": "x" * size, "d": 1}]}, "z": 1}
        assert compare(codec, fields, {"$inc": {"a.b.0.d": 2**40}})
        assert compare(codec, fields, {"$unset": {"a.b.0.d": 1}, "$push": {"z2": 1}})
    for count in (127, 128, 16383, 16384):
        wide = {f"n{n}": n for n in range(count)}
        assert compare(codec, wide, {"$set": {"new.a": 1}, "$inc": {"n5": 1000}})
        assert compare(codec, {"a": wide}, {"$unset": {"a.n0": 1}})
        assert compare(
            codec, {"a": [0] * count}, {"$push": {"a": {"$each": [1], "$slice": -count}}}
        )


def test_new_names_are_inline_once_the_dictionary_is_full():
    codec = Codec()
    codec.import_names(struct.pack("<II", 1, 65535) + b"".join(b"\5%05d" % n for n in range(65535)))
    assert compare(codec, {"a": {"b": 1}}, {"$inc": {"a.b": 1, "a.c": 1, "00007.d": 1}})


def test_paths_that_create_nothing_add_no_names():
    codec = Codec()
    assert compare(codec, {"a": [1]}, {"$set": {"a.3": 1}, "$unset": {"b.c": 1}, "$pop": {"d": 1}})
    assert codec.names() == ["a"]


def test_results_stay_within_the_depth_limit():
    codec, applied = Codec(), 0
    for parts in (1, 2, 126, 127, 128, 129, 130):
        for levels in range(max(125 - parts, 0), max(131 - parts, 1)):
            nested = 1
            for _ in range(levels):
                nested = [nested]
            for operator in ("$set", "$push", "$max"):
                update = {operator: {".".join("a" * parts): nested}}
                if edited(codec, {}, update) is not None:
                    applied += compare(codec, {}, update)
    assert applied > 40


def test_expensive_edits_are_declined():
    codec, many = Codec(), list(range(10_000))
    assert edited(codec, {"a": many}, {"$addToSet": {"a": {"$each": many}}}) is None
    assert edited(codec, {"a": many}, {"$pullAll": {"a": many}}) is None
    assert edited(codec, {"a": []}, {"$set": {"a.1025": 1}}) is None
    assert compare(codec, {"a": many}, {"$push": {"a": {"$each": many}}})
