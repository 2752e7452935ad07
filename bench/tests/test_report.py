"""Small runs of every section of the report, and its options."""

import json
import re
from itertools import chain

import pytest

from bench import page, report
from bench.harness.baselines import plain_documents
from bench.harness.command import ROOT
from bench.harness.data import Uniform
from bench.harness.timing import WrongAnswerError, run_block
from bench.peers.registry import UNAVAILABLE, variants_of
from bench.tests.printed import listed_wins, wins_in_tables, wrong_ratios
from bench.workloads.cluster import mongodb
from bench.workloads.documents.reads import plain_read
from bench.workloads.frameworks.catalog import FRAMEWORKS

SMALL = ["--documents", "1000", "--block-ms", "0.5"]
README = "\n".join(["before", *chain(*map(page.marks, report.SUMMARIZED)), "after"])
PUBLISHED = page.section_names(ROOT / "docs/operations/benchmarks.md")

COSTS = "| ops/s | Caller's CPU | Total CPU | p99.9 | Bytes written | Peak disk, MB |"
# Text that each section must print, in addition to its variants.
EXPECTED = {
    "peers": ["| With fsync | VelocityDB `persistent, sync_writes` |"],
    "ratios": ["| `get`, uniform |", "| `delete` |", "| `memory-first` | `persistent` |"],
    "ycsb": [COSTS, *(f"| {letter}: " for letter in "ABCDEF"), "|  | SQLite |"],
    "writes": [
        COSTS,
        "| `put_many(100)`, small | VelocityDB |",
        "| `put`, 1 kB, beyond the cache |",
        "| `put`, 10 kB |",
        "| Load, 10 kB",
    ],
    "queries": [
        "| `find_one`, unique field | `get` by id |",
        "| Query | VelocityDB | SQLite |",
        "| Python loop ",
        "| Write | No index | Two indexes |",
        "| state, priority | before loading |",
    ],
    "filters": [
        "| `update_where`, one match by index |",
        "| `delete_where`, 100 matches by index |",
    ],
    "calls": [
        "| Typed `put`, dataclass |",
        "| `$push`, 2.5 KB | Flat `update` |",
        "| A client's `await get`, 32 tasks |",
    ],
    "pipelines": ["| `$lookup`, `$group` |", "| `count` by `$regex` |"],
    "realistic": [
        "256 MB of cache",
        " 1 MB of cache",
        "| Operation | VelocityDB | SQLite |",
        "| Find ten by index, two fields |",
    ],
    "cold": [
        "| Call | Files | VelocityDB | SQLite |",
        "| `get` | Loaded |",
        "|  | Compacted |",
        "| `delete_where`, ten by index |",
    ],
    "growth": ["| µs at 400 | µs at 4,000 |", "| `delete_where` of 25%, in batches |"],
    "waits": ["| Large call | Duration | `get` |", "| `update_where`, `batch_size=1000` |"],
    "disk": ["after loading and `compact()` |", "| One `update` with `sync_writes`, in µs |"],
    "claims": ["| Threads | ops/s | p50 | p99 |", "| 8 | "],
    "queue": [
        "| Shared, no fsync | VelocityDB |",
        "| Embedded, with fsync | VelocityDB |",
        "| 1,000 delayed |",
        "| 1,000 leased |",
        "| 1,000 blocked, of 10 keys |",
        "| 1,000 blocked, each of its own key |",
        "| Queue to plain | With asyncio to without |",
        "| Worker processes | Owner | Workers | Total |",
    ],
    "frameworks": [
        "| CPU, burst | CPU, one by one | Enqueue to start, p50 |",
        *(f"| {each.name} | VelocityDB |" for each in FRAMEWORKS if each.backends()),
        *(["|  | Redis |"] if any("Redis" in each.backends() for each in FRAMEWORKS) else []),
    ],
    "embedded": ["| `find`, 1.7% match |", "| Call | VelocityDB | Python loop |"],
    "commits": ["| `persistent`, 64 threads |", "| Bare loop, preallocated |"],
    "threads": ["| `get_many(100)`, one field each | memory-first |"],
    "served": [
        "| TLS: VelocityDB |",
        "| `get`, busy owner, p99 |",
        "8 client processes",
        COSTS,
        "| `put_many(100)`, TCP | VelocityDB |",
    ],
    "read-only": ["| `get`, uniform | owner |", "a write is visible after"],
    "cluster": [
        "| VelocityDB, client |",
        "| Writes/s, 256 threads |",
        "| Reads/s on a follower, ",
        "tied sort keys |",
        "| TLS | Plain TCP | Ratio |",
        "| `db.queue` claims/s |",
        "| `queue.work` jobs/s |",
        "| Failover: ",
    ],
    "scheduler": [
        "| `queue.work`, 48 handlers in one client |",
        "| Queue `claim`, ",
        "| `claim_many(100)` ",
        "| `await get` on the leader, ",
        "| `await get` on a follower, ",
    ],
    "mongodb": [
        "| `compare_and_swap` |",
        "| Sum by field |",
        "| `copy` |",
        "A scan peaks at",
    ],
    "backups": ["| Backup under write load |", "of its throughput"],
    "latency": ["while loading 2,000 documents", "| Compactions |"],
    "space": ["| 90% deleted | hybrid |", "| VelocityDB `memory-only` |"],
    "footprint": ["| Empty database, closed | persistent |"],
    "startup": ["| Import | ", "| Import, open, `get`, `find_one` and close |"],
    "opening": ["After `kill -9`"],
    "restart": ["| Bytes, compacted |", "| Open after a kill, ms |", "| `memory-first` | SQLite |"],
    "cache": ["| Misses, Zipf 0.99 |", "| VelocityDB |"],
    "columns": ["**Columnar export"],
    "colonyos": ["| Find ten waiting |", "| Assign, 8 workers, p99 |", "| Long / short |"],
}
# test_peers.py covers every store. A few are enough here, where each variant needs a process.
STORES = ["VelocityDB", "SQLite", *(["Redis"] if "Redis" not in UNAVAILABLE else [])]
VARIANTS_IN = {
    "peers": lambda variant: variant.durability != "os",
    "opening": lambda variant: variant.persistent and variant.durability != "fsync",
}
CHARTS = {"ycsb", "queries", "served"}


# test_colonyos_server.py covers the section that needs a running server.
@pytest.mark.parametrize("section", [each for each in report.SECTIONS if each != "colonyos-server"])
def test_section_is_printed_and_written(tmp_path, capsys, monkeypatch, section):
    if section == "mongodb" and not mongodb.is_installed():
        pytest.skip("requires mongod, mongos and pymongo")
    monkeypatch.setattr(mongodb, "is_debug_build", lambda: False)  # speed does not matter here
    path, samples = tmp_path / "page.md", tmp_path / "samples.json"
    path.write_text("\n".join(chain(*map(page.marks, [*page.COMMON, section]))))
    sizes = [*SMALL, "--load", "2000", "--quiet", "0.1", "--stores", *STORES]
    sizes += ["--baseline", str(ROOT)]
    files = ["--dir", str(tmp_path), "--json", str(samples)]
    files += ["--write", str(path)] if section in PUBLISHED else ["--rounds", "2"]
    assert report.main([*sizes, "--only", section, *files]) == 0
    printed, written = capsys.readouterr().out, page.read_block(path, section)
    assert written.startswith("**") == (section in PUBLISHED) and written in printed
    assert wrong_ratios(written or printed) == []
    assert listed_wins(path) == wins_in_tables(path)
    assert not re.search(r"\b1 (rounds|kills)", printed)
    for text in EXPECTED[section]:
        assert text in printed
    for variant in variants_of(STORES).values():
        if VARIANTS_IN.get(section, lambda _: False)(variant):
            assert f"| {variant.label} |" in (written or printed)
    assert page.chart_path(path, section).exists() == (section in CHARTS)
    assert json.loads(samples.read_text())[section]


def test_summary_compares_each_sustained_write(tmp_path):
    readme = tmp_path / "README.md"
    readme.write_text(README)
    files = ["--dir", str(tmp_path), "--summary", str(readme)]
    assert (
        report.main([*SMALL, "--only", "writes", "--stores", "VelocityDB", "SQLite", *files]) == 0
    )
    lines = readme.read_text().splitlines()
    assert (lines[0], lines[-1]) == ("before", "after")
    head, _, *rows = [line[2:-2].split(" | ") for line in lines if line[:1] == "|"]
    assert head == ["Sustained writes", "VelocityDB", "SQLite"]
    assert len(rows) == 6
    assert all("×" in theirs and "×" not in ours for *_, ours, theirs in rows)


def test_summary_repeats_rows_of_the_page(tmp_path, capsys):
    readme = tmp_path / "README.md"
    readme.write_text(README)
    assert report.main([*SMALL, "--only", "filters", "--summary", str(readme)]) == 0
    table, _ = page.read_block(readme, "filters").split("\n\n")
    assert "| `update_where`" in table
    assert set(table.splitlines()) <= set(capsys.readouterr().out.splitlines())


@pytest.mark.parametrize(
    "arguments, message",
    [
        (["--only", "ratios"], "--summary requires the section ycsb"),
        (["--stores", "SQLite"], "--summary requires the store VelocityDB"),
        (["--only", "pears"], "unknown section 'pears'"),
        (["--rounds", "1"], "require at least 5 rounds, got 1"),
        (["--write", "missing.md"], "missing.md"),
    ],
)
def test_invalid_options_are_rejected(tmp_path, capsys, arguments, message):
    readme = tmp_path / "README.md"
    readme.write_text(README)
    with pytest.raises(SystemExit):
        report.main([*arguments, "--summary", str(readme)])
    assert message in capsys.readouterr().err


def test_explicit_options_override_quick():
    options = report.parse(["--quick", "--load", "9"])
    assert (options.documents, options.load) == (report.QUICK["documents"], 9)


def test_wrong_result_aborts_the_benchmark():
    plain = plain_documents(100)
    for fields in plain.values():
        fields["age"] += 1
    with pytest.raises(WrongAnswerError, match="dict of dicts"):
        run_block(plain_read(plain, Uniform(100)), 0.001)
