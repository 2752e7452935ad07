"""Updates of a page's generated blocks and charts."""

import re
from xml.etree import ElementTree

import pytest

from bench import page, report
from bench.harness.charts import Chart, save_chart
from bench.harness.command import ROOT
from bench.harness.section import Section
from bench.harness.tables import latency_cell, table, throughput_cell

SMALL = ["--documents", "1000", "--block-ms", "0.5"]
BENCHMARKS = ROOT / "docs/operations/benchmarks.md"


def block(name, text="old"):
    start, end = page.marks(name)
    return f"{start}\n{text}\n{end}\n"


def outside_blocks(path):
    return re.sub(r"<!-- bench:start.*?<!-- bench:end[^>]*>", "", path.read_text(), flags=re.DOTALL)


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "page.md"
    blocks = [*(block(name, "") for name in page.COMMON), block("filters"), block("commits")]
    path.write_text("".join(f"Paragraph {n}.\n{each}" for n, each in enumerate(blocks)) + "End.\n")
    return path


def write(path, *arguments):
    return report.main([*SMALL, "--dir", str(path.parent), "--write", str(path), *arguments])


def test_only_updates_one_section(path):
    prose = outside_blocks(path)
    write(path, "--only", "filters")
    assert "| Call |" in page.read_block(path, "filters")
    assert page.read_block(path, "commits") == "old"
    assert page.read_block(path, page.MACHINE).startswith("- Hardware: ")
    assert outside_blocks(path) == prose


def test_complete_run_updates_exactly_the_sections_of_the_page(path, capsys):
    write(path)
    assert "| Call |" in page.read_block(path, "filters")
    assert "| Writer |" in page.read_block(path, "commits")
    assert re.findall(r"(\w+): took \d+ s", capsys.readouterr().err) == ["filters", "commits"]


def test_section_without_a_block_is_rejected_before_measuring(path, capsys):
    before = path.read_text()
    with pytest.raises(SystemExit):
        write(path, "--only", "filters,queries")
    assert "<!-- bench:start queries -->" in capsys.readouterr().err
    assert path.read_text() == before


def test_section_from_another_machine_names_it(path):
    page.write_block(path, page.MACHINE, "- Hardware: another machine.")
    write(path, "--only", "filters")
    assert page.read_block(path, page.MACHINE) == "- Hardware: another machine."
    assert "Measured on:\n\n- Hardware: " in page.read_block(path, "filters")
    write(path)
    assert "another machine" not in path.read_text()
    assert write(path, "--only", "filters") == 0
    assert "Measured on" not in path.read_text()


def test_fewer_than_five_rounds_are_rejected_before_measuring(path, capsys):
    with pytest.raises(SystemExit):
        write(path, "--rounds", "4")
    assert "at least 5 rounds, got 4" in capsys.readouterr().err


@pytest.mark.parametrize("caption", ["", "**Times**", "**Times** (4 rounds)"])
def test_each_table_must_state_five_rounds(path, caption):
    figures = table(["Call", "µs"], [["get", "1"]])
    text = "\n\n".join(["**Times** (5 rounds)", figures, caption, figures])
    with pytest.raises(ValueError, match="at least 5 rounds"):
        page.write_section(path, "filters", Section({}, text), machine="")
    assert page.read_block(path, "filters") == "old"


def test_failed_section_keeps_no_old_figures_and_can_be_repeated(path, capsys):
    page.write_block(path, page.MACHINE, "- Hardware: another machine.")
    missing = str(path.parent / "missing")  # filters needs no directory
    assert write(path, "--only", "commits,filters", "--dir", missing) == 1
    assert "--only commits\n" in capsys.readouterr().err
    assert page.read_block(path, "commits") == page.NOT_MEASURED
    assert write(path, "--only", "commits") == 0
    assert page.NOT_MEASURED not in path.read_text()


def test_each_peer_is_listed_once(path):
    for peers in [], ["SQLite 3.40", "lmdb not installed"], ["lmdb 3.0", "SQLite 3.40"]:
        page.write_section(path, "filters", Section({}, "", peers=peers), machine="")
    assert page.read_block(path, page.VERSIONS) == "Peers: lmdb 3.0, SQLite 3.40."


@pytest.mark.parametrize(
    "text",
    [
        "no marks",
        " ".join(reversed(page.marks("filters"))),
        2 * block("filters"),
        block("filters", block("commits")),
    ],
    ids=["missing", "reversed", "repeated", "nested"],
)
def test_invalid_marks_are_rejected(path, text):
    path.write_text(text)
    with pytest.raises(ValueError, match="bench:start filters"):
        page.write_block(path, "filters", "new")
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
    names = page.section_names(BENCHMARKS)
    assert names and set(names) <= set(report.SECTIONS)
    assert not re.search(f"{page.NOT_MEASURED}|not installed|skipped", BENCHMARKS.read_text())
    prose = outside_blocks(BENCHMARKS)
    assert not re.search(r"^\|", prose, re.MULTILINE)
    charts = {BENCHMARKS.parent / link for link in re.findall(r"\]\((\S+\.svg)\)", prose)}
    assert charts and charts <= {page.chart_path(BENCHMARKS, name) for name in names}
