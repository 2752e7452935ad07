"""Every ratio is the quotient of two printed figures."""

import re

import pytest

from bench.harness.command import ROOT
from bench.harness.tables import latency_cell, throughput_cell
from bench.tests.printed import ratios, wrong_ratios

PAGES = ["README.md", "docs/operations/benchmarks.md"]


@pytest.mark.parametrize("name", PAGES)
def test_published_ratios_can_be_recomputed(name: str) -> None:
    text = (ROOT / name).read_text(encoding="utf-8")
    assert wrong_ratios(text) == []
    rows = "\n".join(line for line in text.splitlines() if line.startswith("|"))
    assert len(list(ratios(text))) == len(re.findall(r"\d×(?:\)|, \d| \|)", rows)) > 0


@pytest.mark.parametrize("title, right, wrong", [("put", "0.91", "1.1"), ("Puts/s", "1.1", "0.91")])
def test_inverted_ratio_is_detected(title: str, right: str, wrong: str) -> None:
    table = "| Call | VelocityDB | SQLite |\n| --- | ---: | ---: |\n| {} | 200 | 181 ({}×) |"
    assert not wrong_ratios(table.format(title, right))
    assert wrong_ratios(table.format(title, wrong))


def test_speedup_is_that_of_the_medians_although_most_rounds_disagree() -> None:
    ours, theirs = [160e3, 200e3, 210e3], [181e3, 220e3, 170e3]
    assert latency_cell(theirs, ours) == "181 (0.91×)"
    assert throughput_cell(theirs, ours) == "181,000 (1.1×)"


def test_speedup_is_that_of_the_rounded_figures() -> None:
    assert latency_cell([78_000], [494]) == "78.0 (159×)"


def test_a_narrow_loss_is_not_rounded_to_a_tie() -> None:
    assert latency_cell([2390], [2400]) == "2.39 (0.996×)"
    assert throughput_cell([20_001], [20_000]) == "20,001 (0.99995×)"


def test_small_values_keep_two_digits() -> None:
    assert latency_cell([235e3], [31_500e3]) == "235 (0.0075×)"
    assert latency_cell([4], [2]) == "0.0040 (2.0×)"
