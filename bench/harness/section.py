"""The result of one section of the report."""

from dataclasses import dataclass, field
from typing import Any

from bench.harness.charts import Chart


class SkippedError(Exception):
    """A section cannot run without its peer. The message says what it requires."""


@dataclass
class Section:
    """A section's measurements and their presentation.

    Attributes:
        samples: The measurements, as dataclasses or in a form that JSON can encode.
        tables: Markdown that is printed, and written to the page.
        details: Further Markdown that is only printed.
        peers: The names and versions of the software that VelocityDB is compared with.
        chart: A chart for the page.
        summary: The headline table for the README.
    """

    samples: Any
    tables: str
    details: str = ""
    peers: list[str] = field(default_factory=list)
    chart: Chart | None = None
    summary: str = ""
