"""Labels and newest revisions, when a page ends within a group or at its end."""

from collections import Counter
from random import Random

import pytest

from velocity.colonyos import File, Label
from velocity.py.colonyos.storage.groups import PAGE


@pytest.mark.parametrize("count", [0, PAGE - 1, PAGE, PAGE + 1, 5 * PAGE])
@pytest.mark.parametrize("groups", [1, 3, 1000])
def test_paged_reads_find_every_group(adapter, count, groups):
    names = [f"/{n}" for n in Random(count).choices(range(groups), k=count)]
    adapter.load(File(colonyname="labels", label=name) for name in names)
    adapter.load(
        File(colonyname="c", name=name, size=n, sequencenr=n) for n, name in enumerate(names)
    )
    labels = [Label(name=name, files=files) for name, files in sorted(Counter(names).items())]
    assert adapter.get_file_labels("labels") == labels
    assert adapter.get_file_labels_by_name("labels", "/1", False) == [
        each for each in labels if each.name.startswith("/1")
    ]
    newest = sorted({name: n for n, name in enumerate(names)}.items())
    assert [(each.name, each.size) for each in adapter.get_file_data_by_label("c", "")] == newest


def test_a_prefix_can_end_in_any_character(adapter):
    parts = ["", "a", "b", "\ud7ff", "\ue000", "\U0010ffff"]
    names = sorted({first + second for first in parts for second in parts})
    adapter.load(File(colonyname="c", label=name) for name in names)
    for prefix in names:
        found = [each.name for each in adapter.get_file_labels_by_name("c", prefix, False)]
        assert found == [name for name in names if name.startswith(prefix)]
