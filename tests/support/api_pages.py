"""Updates the lists of the API reference: `PYTHONPATH=tests python -m support.api_pages`.

To add a name, write the line "- [`velocity.NAME`]()" on a page first.
"""

from __future__ import annotations

import inspect
import os
import pkgutil
import re
from pathlib import Path

from support.definitions import members, resolve
from support.manual import ROOT

PAGES = [*sorted(ROOT.glob("docs/reference/api/*.md")), ROOT / "docs/colonyos/api.md"]
ENTRY = re.compile(r"^- \[`(velocity\.[\w.]+)`\].*(?:\n  .*)*", re.MULTILINE)
# Pages whose classes repeat the methods of other classes, or are described on another page.
NAMES_ONLY = {"api", "asyncio", "backend", "exceptions", "typed-collections"}


def entry(path: str, page: Path) -> str:
    """Return a list item: the name with a link to its source, its summary and its members."""
    module, _, name = path.rpartition(".")
    definition, thing = resolve(module, name), pkgutil.resolve_name(path)
    text = f"- [`{path}`]({os.path.relpath(definition.file, page.parent)})"
    if page.stem in NAMES_ONLY:
        return text
    text += ": " + " ".join(definition.docstring.partition("\n\n")[0].split())
    by_file: dict[Path, set[str]] = {}
    attributes = definition.docstring.partition("\nAttributes:\n")[2].partition("\n\n")[0]
    for each in re.findall(r"^ {4}(\w+):", attributes, re.MULTILINE):
        by_file.setdefault(definition.file, set()).add(each)
    for each, member in members(thing).items() if inspect.isclass(thing) else ():
        by_file.setdefault(member.file, set()).add(each)
    for file, names in by_file.items():
        link = f"[{file.name}]({os.path.relpath(file, page.parent)}): "
        text += f"\n  - {'' if file == definition.file else link}`{'`, `'.join(sorted(names))}`"
    return text


def updated(page: Path) -> str:
    return ENTRY.sub(lambda found: entry(found[1], page), page.read_text(encoding="utf-8"))


if __name__ == "__main__":
    for page in PAGES:
        page.write_text(updated(page), encoding="utf-8")
