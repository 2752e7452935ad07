"""Only the adapter imports pysyncobj or uses its private members."""

import re
from pathlib import Path

from velocity.py.cluster.raft import syncobj as adapter

ADAPTER = Path(adapter.__file__)


def test_no_other_module_uses_private_members():
    library = adapter.syncobj
    members = {*vars(library.SyncObj), *vars(library.Transport), "_poller", "_RAFT_STATE"}
    private = "|".join(name for name in members if re.match("_[^_]", name))
    forbidden = re.compile(
        rf"_SyncObj__|\.({private})\b|\n *(from|import) pysyncobj|\bsyncobj\.[A-Z_]"
    )
    root = ADAPTER.parents[2]
    users = [*root.glob("cluster/**/*.py"), *root.glob("tools/simulation/*.py")]
    assert [path for path in users if forbidden.search(path.read_text())] == [ADAPTER]


def test_the_private_members_of_the_adapter_exist():
    source = Path(adapter.syncobj.__file__).read_text()
    for name in re.findall(r"_SyncObj(__\w+)", ADAPTER.read_text()):
        assert re.search(rf"self\.{name}\b", source), name
