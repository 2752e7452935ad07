"""Updates the lists of the API reference: `PYTHONPATH=tests python -m support.api_pages`.

To add a name, write the line "- [`velocity.NAME`]()" on a page first. For a class of RETURNED, write
"- The [`NAME`]()".
"""

import inspect
import os
import pkgutil
import re
from pathlib import Path

import velocity
from support.definitions import members, resolve
from support.manual import ROOT

PAGES = [*sorted(ROOT.glob("docs/reference/api/*.md")), ROOT / "docs/colonyos/api.md"]
ENTRY = re.compile(r"^- (?:The )?\[`([\w.]+)`\].*(?:\n  .*)*", re.MULTILINE)
# Classes that are not exported, and the calls that return them. The pages omit their modules.
RETURNED = {
    "velocity.py.aio.cluster.AsyncCluster": "db.cluster",
    "velocity.py.api.cluster.Cluster": "db.cluster",
    "velocity.py.api.memoized.CacheInfo": "cache_info",
    "velocity.py.api.memoized.functions.Memoized": "db.memoize",
    "velocity.py.monitoring.metrics.Metrics": "db.metrics",
    "velocity.py.server.serving.Server": "velocity.serve",
}
# The members that an entry omits.
OMITTED = {"velocity.VelocityDB": members(velocity.Collection)}
# Pages whose classes repeat the methods of other classes, or are described on another page.
NAMES_ONLY = {"api", "asyncio", "backend", "exceptions", "typed-collections"}


def path_of(label: str) -> str:
    """Return the import path of the name that an entry shows."""
    return next((path for path in RETURNED if path.endswith(f".{label}")), label)


def entry(path: str, page: Path) -> str:
    """Return a list item: the name with a link to its source, its summary and its members."""
    module, _, name = path.rpartition(".")
    definition, thing = resolve(module, name), pkgutil.resolve_name(path)
    source = os.path.relpath(definition.file, page.parent)
    if path in RETURNED:
        text = f"- The [`{name}`]({source}) that `{RETURNED[path]}` returns"
    else:
        text = f"- [`{path}`]({source})"
    if page.stem in NAMES_ONLY:
        return text
    if path not in RETURNED:
        text += ": " + " ".join(definition.docstring.partition("\n\n")[0].split())
    by_file: dict[Path, set[str]] = {}
    attributes = definition.docstring.partition("\nAttributes:\n")[2].partition("\n\n")[0]
    for each in re.findall(r"^ {4}(\w+):", attributes, re.MULTILINE):
        by_file.setdefault(definition.file, set()).add(each)
    for each, member in members(thing).items() if inspect.isclass(thing) else ():
        if each not in OMITTED.get(path, ()):
            by_file.setdefault(member.file, set()).add(each)
    for file, names in by_file.items():
        link = f"[{file.name}]({os.path.relpath(file, page.parent)}): "
        text += f"\n  - {'' if file == definition.file else link}`{'`, `'.join(sorted(names))}`"
    return text


def updated(page: Path) -> str:
    text = page.read_text(encoding="utf-8")
    return ENTRY.sub(lambda found: entry(path_of(found[1]), page), text)


if __name__ == "__main__":
    for page in PAGES:
        page.write_text(updated(page), encoding="utf-8")
