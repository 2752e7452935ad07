"""Updates the generated blocks of a Markdown page.

A block is the text between `<!-- bench:start NAME -->` and `<!-- bench:end NAME -->`. NAME is a
section of the report, "machine", "versions" (of the peers) or "wins" (the rows that a peer wins).
The chart of a section is saved as NAME.svg, in a directory with the name of the page.
"""

import re
from pathlib import Path

from bench.harness.charts import save_chart
from bench.harness.section import Section
from bench.harness.tables import tables_in
from bench.wins import list_wins

COMMON = MACHINE, VERSIONS, WINS = "machine", "versions", "wins"
ROUNDS_MIN = 5
NOT_MEASURED = "Not measured."


def marks(name: str) -> tuple[str, str]:
    return f"<!-- bench:start {name} -->", f"<!-- bench:end {name} -->"


def _split(path: Path, name: str) -> tuple[str, str, str]:
    """Return the text before, inside and after a block. Raise ValueError if its marks are wrong."""
    text, (start, end) = path.read_text(encoding="utf-8"), marks(name)
    if text.count(start) != 1 or text.count(end) != 1 or text.index(start) > text.index(end):
        raise ValueError(f"{path} must contain one {start} followed by one {end}")
    before, rest = text.split(start)
    inside, after = rest.split(end)
    if "<!-- bench:" in inside:
        raise ValueError(f"{path} must not contain another mark between {start} and {end}")
    return before + start, inside, end + after


def read_block(path: Path, name: str) -> str:
    return _split(path, name)[1].strip()


def write_block(path: Path, name: str, text: str) -> None:
    before, _, after = _split(path, name)
    # Without the blank lines, Markdown would treat the closing mark as a row of a table.
    path.write_text(f"{before}\n\n{text}\n\n{after}", encoding="utf-8")


def section_names(path: Path) -> list[str]:
    """Return the sections that the page contains, in its order."""
    names = re.findall(r"<!-- bench:start (\S+) -->", path.read_text(encoding="utf-8"))
    return [name for name in names if name not in COMMON]


def check_update(path: Path, names: list[str]) -> None:
    """Raise ValueError if a block is missing."""
    for name in (*COMMON, *names):
        read_block(path, name)


def other_hardware(path: Path, machine: str) -> bool:
    """Return whether the page names other hardware than the description *machine*."""
    # The first line describes the hardware. The software may change between runs.
    recorded, current = (text.partition("\n")[0] for text in (read_block(path, MACHINE), machine))
    return bool(recorded) and recorded != current


def chart_path(path: Path, name: str) -> Path:
    return path.with_suffix("") / f"{name}.svg"


def clear(path: Path) -> None:
    """Remove all figures, so that an interrupted run leaves none from another machine."""
    for name in section_names(path):
        write_block(path, name, NOT_MEASURED)
    for name in COMMON:
        write_block(path, name, "")


def check_rounds(text: str) -> None:
    for table in tables_in(text):
        stated = re.search(r"(\d+) rounds", table.caption)
        if not stated or int(stated[1]) < ROUNDS_MIN:
            raise ValueError(
                f"a table's caption must state at least {ROUNDS_MIN} rounds, got {table.caption!r}"
            )


def add_versions(path: Path, peers: list[str]) -> None:
    """Each of *peers* is a name and a version, and replaces the entry of that name."""
    listed = read_block(path, VERSIONS).removeprefix("Peers: ").removesuffix(".").split(", ")
    by_name = {each.split()[0]: each for each in [*listed, *peers] if each}
    if by_name:
        write_block(path, VERSIONS, f"Peers: {', '.join(sorted(by_name.values(), key=str.lower))}.")


def write_section(path: Path, name: str, section: Section, machine: str) -> None:
    """Update a section, and name its machine if that is not the page's."""
    check_rounds(section.tables)
    note = f"\n\nMeasured on:\n\n{machine}" if other_hardware(path, machine) else ""
    write_block(path, name, section.tables + note)
    add_versions(path, section.peers)
    write_block(path, WINS, list_wins(path.read_text(encoding="utf-8")))
    if section.chart:
        save_chart(section.chart, chart_path(path, name))
