"""Sorting and freeing in steps give the usual results, and full collections are only postponed."""

import gc
import random
import subprocess
import sys
import weakref
from operator import itemgetter

import pytest

from support.waiting import DEADLINE
from velocity._core.limits import FullCollectionDelay, LongList, held_list, release
from velocity.py.language.expressions.sort import sorted_first
from velocity.py.values import sorting


class Item:
    """Can be referenced weakly."""


@pytest.mark.parametrize("count", [0, 1, 127, 128, 129, 5000])
@pytest.mark.parametrize("keys", [1, 3, 100, 10**9])
@pytest.mark.parametrize("arrange", [list, sorted])
def test_the_sort_is_stable_and_its_steps_are_bounded(monkeypatch, count, keys, arrange):
    monkeypatch.setattr(sorting, "BLOCK", 128)
    values = arrange(random.Random(count).choices(range(keys), k=count))
    items = [(value, position) for position, value in enumerate(values)]
    assert sorting.in_order(iter(items), itemgetter(0)) == sorted(items)
    assert sorting.in_order(values) == sorted(values)
    assert max(map(len, sorting._merged(sorting._runs(values), values))) <= 3 * 128


@pytest.mark.parametrize("limit", [sorting.BLOCK, sorting.BLOCK + 1000, 10**30])
def test_a_long_page_has_the_first_of_equal_items(limit):
    draw = random.Random(1).randbytes
    items = [(draw(1), position) for position in range(3 * sorting.BLOCK)]
    assert sorted_first(items, itemgetter(0), limit) == sorted(items)[:limit]


@pytest.mark.parametrize("kind", [list, set, tuple, dict.fromkeys])
def test_release_frees_what_is_unshared_and_changes_nothing_else(kind):
    shared, own = kind(range(5000)), [Item() for _ in range(5000)]
    references, container = list(map(weakref.ref, own)), [{"own": kind(own), "shared": shared}]
    del own
    release(container)
    assert container == [] and not any(each() for each in references)
    assert shared == kind(range(5000))


def test_a_long_list_leaves_its_shared_items_intact():
    shared = list(range(5000))
    LongList([shared] * 5000)
    assert shared == list(range(5000))


@pytest.mark.slow
def test_a_large_result_postpones_only_automatic_full_collections():
    before = gc.get_threshold()
    with FullCollectionDelay():
        result = held_list([n, str(n)] for n in range(1_000_000))
        assert gc.get_threshold()[:2] == before[:2]
        assert gc.get_threshold()[2] > before[2] or not before[2]  # 0: it has no generations
        item = Item()
        item.cycle, reference = item, weakref.ref(item)
        del item, result
        gc.collect()
        assert reference() is None
    assert gc.get_threshold() == before


@pytest.mark.slow
def test_a_long_loop_without_limits_postpones_full_collections():
    """A new process has run no other long loop."""
    program = """
import gc
from velocity._core.limits import FullCollectionDelay, checked
before = gc.get_threshold()[2]
with FullCollectionDelay():
    result = [[n, str(n)] for n in checked(range(1_000_000))]
    assert gc.get_threshold()[2] > before or not before
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=DEADLINE)
