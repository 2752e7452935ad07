"""Bar charts as SVG files. The same figures always produce the same bytes."""

import io
from dataclasses import dataclass
from pathlib import Path

from bench.harness.tables import VELOCITY, format_number

# Mid-tones on a transparent background are legible in both light and dark themes.
TEXT, VELOCITY_BAR, PEER_BAR = "#767d87", "#2f81f7", "#9aa1aa"
# The units of the labels, which show a thousandth of each value.
LATENCY, THROUGHPUT = "µs, lower is better", "1,000 ops/s, higher is better"
STYLE = {
    "svg.fonttype": "none",  # text stays text, which keeps the file small
    "svg.hashsalt": "bench",  # element ids are random otherwise
    "font.family": "sans-serif",
    "font.sans-serif": ["DejaVu Sans", "Verdana", "Arial"],
    "font.size": 10,
    "text.color": TEXT,
    "ytick.color": TEXT,
    "axes.edgecolor": TEXT,
}


@dataclass
class Chart:
    """Panels of horizontal bars. All panels have the same stores, and linear scales."""

    title: str
    panels: dict[str, dict[str, float]]  # ns or ops/s, by panel title and store
    same_scale: bool = False  # otherwise each panel has its own
    unit: str = LATENCY
    rows: int = 1  # of panels


def save_chart(chart: Chart, path: Path) -> None:
    # Imported here, because every worker process imports this module and none of them draws.
    import matplotlib
    from matplotlib.figure import Figure

    bars = max(map(len, chart.panels.values()))
    with matplotlib.rc_context(STYLE):
        height = 0.6 + chart.rows * (0.5 + 0.26 * bars)
        figure = Figure(figsize=(8, height), layout="constrained")
        scales = "" if chart.same_scale else "; one scale per panel"
        title = f"{chart.title} ({chart.unit}{scales})"
        figure.suptitle(title, x=0.01, ha="left", fontsize=10, fontweight="bold")
        columns = len(chart.panels) // chart.rows
        grid = figure.subplots(chart.rows, columns, sharey=True, squeeze=False)
        for axes, (heading, values) in zip(grid.flat, chart.panels.items()):
            colors = [VELOCITY_BAR if store == VELOCITY else PEER_BAR for store in values]
            drawn = axes.barh(list(values), list(values.values()), height=0.7, color=colors)
            labels = [format_number(value / 1e3) for value in values.values()]
            axes.bar_label(drawn, labels, padding=3)
            axes.set_title(heading, loc="left", fontsize=10)
            scaled = chart.panels.values() if chart.same_scale else [values]
            longest = max(max(panel.values()) for panel in scaled)
            axes.set(xlim=(0, 1.4 * longest), ylim=(bars - 0.4, -0.6), xticks=[])
            axes.tick_params(length=0)
            axes.spines[["top", "right", "bottom"]].set_visible(False)
        svg = io.StringIO()
        metadata = dict.fromkeys(("Creator", "Date", "Format", "Type"))
        figure.savefig(svg, format="svg", transparent=True, metadata=metadata)
    path.parent.mkdir(exist_ok=True)
    lines = (line.rstrip() for line in svg.getvalue().splitlines())
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")
