"""MkDocs hooks that turn the repository's Markdown files into a self-contained site."""

import logging
import os
import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).parents[2]
# Top-level files, and their paths in the site.
TOP_LEVEL = {
    "README.md": "index.md",
    "CHANGELOG.md": "changelog.md",
    "CONTRIBUTING.md": "contributing.md",
}
EXTERNAL = re.compile(r"<(?:script|link|img|iframe)\b[^>]*\b(?:src|href)=\"?(?:https?:)?//[^>]*")
LINK = re.compile(r"\[([^\]]*)\]\((?!https?:|#)([^)]+)\)")
API_ENTRY = re.compile(r"^- \[`(velocity\.[\w.]+)`\]\(\S+\.pyi?\).*(?:\n  .*)*", re.MULTILINE)
# A class that is not exported: its name, its source file, and the call that returns it.
RETURNED_ENTRY = re.compile(
    r"^- The \[`(\w+)`\]\([./]+(\S+)\.py\) that `(\S+)` returns(?:\n  .*)*", re.MULTILINE
)


def on_files(files: Files, config: Any, **_: Any) -> Files:
    """Add the top-level pages, with their links made relative to docs/."""
    for name, page in TOP_LEVEL.items():
        text = (ROOT / name).read_text(encoding="utf-8")
        text = LINK.sub(lambda m: f"[{m[1]}]({posixpath.relpath(m[2], 'docs')})", text)
        files.append(File.generated(config, page, content=text))
    return files


def returned_class(entry: re.Match[str]) -> str:
    """Return the directive that documents a class under the call that returns it."""
    name, source, call = entry.groups()
    module = source.removesuffix("/__init__").replace("/", ".")
    return f"::: {module}.{name}\n    options:\n      heading: {name}, returned by {call}"


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Expand the entries of the API reference to their docstrings, and rewrite links.

    A link that leaves docs/ points to a top-level page, or to the repository if its URL is set.
    """
    markdown = API_ENTRY.sub(r"::: \1", markdown)
    markdown = RETURNED_ENTRY.sub(returned_class, markdown)
    folder = posixpath.dirname(page.file.src_uri) or "."

    def rewrite(link: re.Match[str]) -> str:
        text, target = link.groups()
        path = posixpath.normpath(posixpath.join("docs", folder, target))
        if path.startswith("docs/"):
            return link[0]
        name, separator, anchor = path.partition("#")
        if name in TOP_LEVEL:
            return f"[{text}]({posixpath.relpath(TOP_LEVEL[name], folder)}{separator}{anchor})"
        repository = os.environ.get("VELOCITY_REPOSITORY")
        return f"[{text}]({repository}/blob/main/{path})" if repository else text

    return LINK.sub(rewrite, markdown)


def on_post_page(output: str, page: Any, **_: Any) -> str:
    """Warn about assets from other hosts, which could track the reader."""
    for asset in EXTERNAL.findall(output):
        logging.getLogger("mkdocs").warning("%s loads an external %s", page.file.src_uri, asset)
    return output
