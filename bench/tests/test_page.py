"""Updates of a page's generated blocks and charts."""

import re
from xml.etree import ElementTree

import pytest

from bench import page, report
from bench.harness import machine
from bench.harness.charts import Chart, save_chart
from bench.harness.command import ROOT
from bench.harness.tables import latency_cell, throughput_cell

SMALL = ["--documents", "1000", "--rounds", "2", "--block-ms", "0.5"]
BENCHMARKS = ROOT / "docs/operations/benchmarks.md"


def block(name, text="old"):
    start, end = page.marks(name)
    return f"{start}\n{text}\n{end}\n"


def outside_blocks(path):
    return re.sub(r"<!-- bench:start.*?<!-- bench:end[^>]*>", "", path.read_text(), flags=re.DOTALL)


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "page.md"
    blocks = [block(page.MACHINE, ""), block("claims"), block("commits")]
    path.write_text("".join(f"Paragraph {n}.\n{each}" for n, each in enumerate(blocks)) + "End.\n")
    return path


def write(path, *arguments):
    return report.main([*SMALL, "--dir", str(path.parent), "--write", str(path), *arguments])


def test_only_updates_one_section(path):
    prose = outside_blocks(path)
    write(path, "--only", "claims")
    assert "| Threads |" in page.read_block(path, "claims")
    assert page.read_block(path, "commits") == "old"
    assert page.read_block(path, page.MACHINE).startswith("- Hardware: ")
    assert outside_blocks(path) == prose


def test_complete_run_updates_exactly_the_sections_of_the_page(path, capsys):
    write(path)
    assert "| Threads |" in page.read_block(path, "claims")
    assert "| Writer |" in page.read_block(path, "commits")
    assert re.findall(r"--only (\w+)", capsys.readouterr().out) == ["claims", "commits"]


def test_section_without_a_block_is_rejected_before_measuring(path, capsys):
    before = path.read_text()
    with pytest.raises(SystemExit):
        write(path, "--only", "claims,queries")
    assert "<!-- bench:start queries -->" in capsys.readouterr().err
    assert path.read_text() == before


def test_another_machine_requires_a_complete_run(path, capsys):
    page.write_block(path, page.MACHINE, "- Hardware: another machine.")
    with pytest.raises(SystemExit):
        write(path, "--only", "claims")
    assert "Omit --only" in capsys.readouterr().err
    write(path)
    assert "another machine" not in path.read_text()
    assert write(path, "--only", "claims") == 0


def test_section_from_another_machine_describes_it(path):
    page.write_block(path, page.MACHINE, "- Hardware: another machine.")
    write(path, "--only", "claims", "--other-machine")
    assert page.read_block(path, page.MACHINE) == "- Hardware: another machine."
    assert f"- Hardware: {machine.processor()}" in page.read_block(path, "claims")
    assert page.read_block(path, "commits") == "old"


@pytest.mark.parametrize(
    "text",
    [
        "no marks",
        " ".join(reversed(page.marks("claims"))),
        2 * block("claims"),
        block("claims", block("commits")),
    ],
    ids=["missing", "reversed", "repeated", "nested"],
)
def test_invalid_marks_are_rejected(path, text):
    path.write_text(text)
    with pytest.raises(ValueError, match="bench:start claims"):
        page.write_block(path, "claims", "new")
    assert path.read_text() == text


def test_chart_is_deterministic_and_labelled(tmp_path):
    chart = Chart("Latency", {"get": {"VelocityDB": 500, "SQLite": 12_300}})
    first, second = tmp_path / "first.svg", tmp_path / "second.svg"
    save_chart(chart, first)
    save_chart(chart, second)
    assert first.read_bytes() == second.read_bytes()
    texts = [each.text for each in ElementTree.parse(first).iterfind(".//{*}text")]
    assert {"get", "VelocityDB", "SQLite", "0.50", "12.3"} <= set(texts)
    assert any("µs, lower is better" in text for text in texts)


def test_speedup_is_below_one_where_the_peer_is_faster():
    assert latency_cell([1_000], velocity=[4_000]) == "1.00 (0.25×)"
    assert throughput_cell([4_000], velocity=[1_000]) == "4,000 (0.25×)"


def test_every_table_and_chart_of_the_manual_is_generated():
    names = set(page.section_names(BENCHMARKS)) - {"colonyos-server"}
    assert names and set(names) <= set(report.SECTIONS)
    for name in names:
        assert f'`make bench ARGS="--only {name}' in page.read_block(BENCHMARKS, name)
    prose = outside_blocks(BENCHMARKS)
    assert not re.search(r"^\|", prose, re.MULTILINE)
    charts = {BENCHMARKS.parent / link for link in re.findall(r"\]\((\S+\.svg)\)", prose)}
    assert charts and charts <= {page.chart_path(BENCHMARKS, name) for name in names}
