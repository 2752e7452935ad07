"""Renders documents as an HTML table, for notebooks."""

from collections.abc import Iterable
from typing import Any

CELL_MAX = 100  # characters
ROWS_MAX = 50


def table(documents: Iterable[Any], more: str = "") -> str:
    """Render a row per document and a column per field, escaping all text. `more` is a footer."""
    from html import escape

    documents = list(documents)
    rows = [{"id": document.id, **document.fields} for document in documents[:ROWS_MAX]]
    names = list(dict.fromkeys(name for row in rows for name in row))
    head = "".join(f"<th>{escape(name)}</th>" for name in names)
    body = "".join(
        "<tr>" + "".join(f"<td>{_cell(row, name)}</td>" for name in names) + "</tr>" for row in rows
    )
    if len(documents) > ROWS_MAX:
        more = f"Showing {ROWS_MAX} of {len(documents):,} documents"
    below = f"<p>{escape(more)}</p>" if more else ""
    return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>{below}"


def _cell(row: dict[str, Any], name: str) -> str:
    from html import escape

    if name not in row:
        return ""
    value = row[name]
    text = value if isinstance(value, str) else repr(value)
    return escape(text if len(text) <= CELL_MAX else text[: CELL_MAX - 1] + "…")
