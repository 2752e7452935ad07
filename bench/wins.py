"""Lists the rows of a page that a peer wins: those with a speedup below 1× in parentheses."""

import re
from collections import Counter
from collections.abc import Iterator

from bench.harness.tables import Table, tables_in

STORE_COLUMNS = {"Store", "Backend", "Cache", "Server"}  # of the tables with a row for each store
# A cell can compare several peers, each with its name before the figure.
COMPARISON = re.compile(r"([^;]*?) ?[\d,.]+ \(([^()]*×)\)")
BELOW_ONE = re.compile(r"(^| )0\.")


def wins_of(table: Table) -> Iterator[tuple[str, str]]:
    """Yield the peer and the description of each comparison that it wins."""
    labels: dict[str, str] = {}
    for row in table.rows:
        cells = list(zip(table.head, row, strict=True))
        labels |= {title: cell for title, cell in cells[: table.labels] if cell}  # blank: as above
        stores = [cell for title, cell in labels.items() if title in STORE_COLUMNS]
        others = [cell for title, cell in labels.items() if title not in STORE_COLUMNS]
        for title, cell in cells[table.labels :]:
            if stores:
                measure, peer = title, stores[0]
            else:
                measure, _, peer = title.rpartition(": ")
            for named, speedups in COMPARISON.findall(cell):
                if BELOW_ONE.search(speedups):
                    subject = ", ".join(filter(None, [*others, measure]))
                    yield named.strip() or peer, f"{subject} ({speedups})"


def list_wins(page: str) -> str:
    """Return a Markdown list with an item for each table in which a peer wins."""
    tables, items = list(tables_in(page)), []
    under = Counter(table.heading for table in tables)
    for table in tables:
        peers: dict[str, list[str]] = {}
        for peer, win in wins_of(table):
            peers.setdefault(peer, []).append(win)
        if not peers:
            continue
        anchor = re.sub(r"[^\w -]", "", table.heading.lower()).replace(" ", "-")
        name = table.heading
        if under[name] > 1 and table.caption:
            name += ": " + re.split(r"[*,]", table.caption.lstrip("*"))[0].lower()
        wins = (f"**{peer}:** {'; '.join(each)}." for peer, each in peers.items())
        items.append(f"- [{name}](#{anchor}). {' '.join(wins)}")
    return "\n".join(items) or "None."
