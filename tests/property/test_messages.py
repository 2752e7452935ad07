"""Messages between processes round-trip, and corrupt ones are rejected safely."""

import copy
import re
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

import velocity
from velocity.py.wire.values import decoded, encoded

VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False)
    | st.text()
    | st.binary()
    | st.datetimes(timezones=st.just(UTC))
    | st.datetimes()
    | st.timedeltas(),
    lambda inner: (
        st.lists(inner)
        | st.tuples(inner, inner)
        | st.dictionaries(st.text(st.sampled_from("\x01$ab")), inner)
        | st.dictionaries(st.integers(), inner)
    ),
)


@pytest.mark.slow
@given(VALUES)
def test_values_round_trip(value):
    assert decoded(encoded({"value": value})) == {"value": value}


def test_database_types_round_trip():
    document = velocity.Document("a", {"n": [1]})
    event = velocity.ChangeEvent("insert", "a", document, 1, 5)
    schema = velocity.Schema("s").add_field("n", "int", default=3)
    for value in (document, event, schema, re.compile("a.c", re.I), velocity.Consistency.LOCAL, timedelta(5), "\ud800",
                  b"x" * (20 << 20), velocity.Compare("c", "a", version=3), datetime.max, 2**70):  # fmt: skip
        assert decoded(encoded({"value": value}))["value"] == value


def test_unknown_class_keeps_its_name():
    class Colour:
        pass

    came = decoded(encoded({"value": Colour()}))["value"]
    assert type(came).__name__ == "Colour"
    assert not isinstance(came, Colour)


WHOLE = encoded(
    {"a": [1, "two", {"three": (4, 5)}], "document": velocity.Document("a", {"n": 2.5}), "": {}}
)


@given(
    st.binary()
    | st.lists(
        st.tuples(st.integers(0, len(WHOLE) - 1), st.integers(0, 255)), min_size=1, max_size=4
    )
)
def test_corrupt_message_is_rejected_or_decodes_safely(damage):
    if not isinstance(damage, bytes):
        data = bytearray(WHOLE)
        for at, byte in damage:
            data[at] = byte
        damage = bytes(data)
    try:
        repr(copy.deepcopy(decoded(damage)))
    except ValueError:
        pass


@pytest.mark.parametrize("size", [2, 63, 64, 256])
def test_string_wrongly_tagged_as_ascii_is_rejected(size):
    message = encoded({"value": "x" * size})
    with pytest.raises(ValueError, match="invalid ASCII string"):
        decoded(message[:-1] + b"\xfc")


@pytest.mark.parametrize("size", range(0, len(WHOLE), 3))
def test_truncated_message_is_rejected(size):
    with pytest.raises(ValueError, match="malformed"):
        decoded(WHOLE[:size])
