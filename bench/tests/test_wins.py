"""The list of the rows that a peer wins."""

from bench import page
from bench.harness.command import ROOT
from bench.tests.printed import listed_wins, wins_in_tables
from bench.wins import list_wins

PAGE = """
## Reads, writes

**By column, in µs** (5 rounds)

| Call | Files | VelocityDB | TCP: Redis | Peers |
| --- | --- | ---: | ---: | ---: |
| `get` | Loaded | 2,000 | 20,000 (10×) | Loop 4,000 (2.0×); DuckDB 1,000 (0.50×) |
|  | Compacted | 4.00 | 1.00 (0.25×) |  |

**By row** (5 rounds)

| Durability | Store | `get` | `put` |
| --- | --- | ---: | ---: |
| No fsync | VelocityDB | 1.00 | 1.00 |
|  | LMDB | 1.00 (1.0×) | 0.90 (0.90×) |
"""


def test_each_win_names_its_table_peer_and_row() -> None:
    assert list_wins(PAGE).splitlines() == [
        "- [Reads, writes: by column](#reads-writes). **DuckDB:** `get`, Loaded (0.50×). "
        "**Redis:** `get`, Compacted, TCP (0.25×).",
        "- [Reads, writes: by row](#reads-writes). **LMDB:** No fsync, `put` (0.90×).",
    ]


def test_published_list_is_complete_and_current() -> None:
    path = ROOT / "docs/operations/benchmarks.md"
    assert listed_wins(path) == wins_in_tables(path) != []
    assert page.read_block(path, page.WINS) == list_wins(path.read_text(encoding="utf-8"))


def test_readme_has_a_row_that_a_peer_wins() -> None:
    assert wins_in_tables(ROOT / "README.md")
