"""Parsing and formatting of CPU and memory amounts."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from velocity import SchemaError
from velocity.py.colonyos.resources import millicores, millicores_text, size_bytes, size_text

FACTORS = {
    "Ki": 1024, "KiB": 1024, "Mi": 1024**2, "MiB": 1024**2, "Gi": 1024**3, "GiB": 1024**3,
    "Ti": 1024**4, "TiB": 1024**4, "K": 1000, "KB": 1000, "M": 1000**2, "MB": 1000**2,
    "G": 1000**3, "GB": 1000**3, "T": 1000**4, "TB": 1000**4,
}  # fmt: skip


@pytest.mark.parametrize("text, amount", [
    ("", 0), ("0m", 0), ("1m", 1), ("500m", 500), ("007m", 7), ("9223372036854775807m", 2**63 - 1),
    ("500", 0), ("2", 0), ("500M", 0), ("half", 0), ("0.5", 0), ("m5", 0),
])  # fmt: skip
def test_millicores(text, amount):
    assert millicores(text) == amount


@pytest.mark.parametrize("text", ["m", "xm", "-5m", "+5m", "1.5m", " 5m", "5 m", "1_0m", "٥m", "9223372036854775808m",
                                  "9" * 5000 + "m"])  # fmt: skip
def test_invalid_millicores_are_rejected(text):
    with pytest.raises(SchemaError, match="^conditions.cpu must be .*millicores"):
        millicores(text, "conditions.cpu")


@pytest.mark.parametrize("unit", FACTORS)
@given(st.integers(0, 10**6))
def test_sizes_in_every_unit_and_case(unit, count):
    for written in (unit, unit.lower(), unit.upper(), unit.swapcase()):
        assert size_bytes(f"{count}{written}") == count * FACTORS[unit]


@pytest.mark.parametrize("text, why", [
    ("10", "a size in K, M"), ("10X", "a size in K, M.*got '10X'"), ("10Pi", "a size in K, M.*got '10Pi'"), ("10B", "a size in K, M.*got '10B'"), ("10iB", "a size in K, M"),
    ("Gi", "an integer with a unit"), ("1.5Gi", "an integer with a unit"), ("-1Gi", "an integer with a unit"), ("10 Gi", "an integer with a unit"),
    (" 10Gi", "an integer with a unit"), ("10Gi\n", "an integer with a unit"), ("٣Gi", "an integer with a unit"), (" ", "an integer with a unit"),
    ("8388608Ti", "at most 9223372036854775807 bytes"), ("9" * 5000 + "K", "at most"),
])  # fmt: skip
def test_invalid_sizes_are_rejected(text, why):
    with pytest.raises(SchemaError, match=f"^storage must be {why}"):
        size_bytes(text, "storage")


def test_size_boundary_values():
    assert size_bytes("") == 0
    assert size_bytes("8388607Ti") == 8388607 * 2**40
    assert size_bytes("0" * 100 + "1Ki") == 1024


@pytest.mark.parametrize("value", [None, 5, 1.5, b"5m", ["5m"]])
def test_amounts_must_be_strings(value):
    for read in (millicores, size_bytes):
        with pytest.raises(SchemaError, match="must be a string"):
            read(value)


@pytest.mark.parametrize(
    "given_text, normal",
    [
        ("", "0Mi"),
        ("10G", "9536Mi"),
        ("10Gi", "10240Mi"),
        ("1Mi", "1Mi"),
        ("1023Ki", "0Mi"),
        ("1024Ki", "1Mi"),
        ("1T", "953674Mi"),
    ],
)
def test_sizes_are_read_back_in_mebibytes(given_text, normal):
    assert size_text(size_bytes(given_text)) == normal
    assert size_text(size_bytes(normal)) == normal


def test_millicores_round_trip():
    assert millicores_text(millicores("")) == "0m"
    assert millicores_text(millicores("1500m")) == "1500m"
