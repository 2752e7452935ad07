"""B-tree: order, size limits, splits, fill factor, merges, reservations and ranges."""

import random

import pytest

from velocity._core.testing.memory import BTree, LimitError

NODE = 4096
SMALL = 2048  # bytes of a leaf, and of a node above leaves, while no key exceeds SMALL_KEY_MAX
SMALL_KEY_MAX = 300
KEY_MAX = 1100


@pytest.fixture
def tree():
    t = BTree()
    yield t
    t.check()


def entries(count, values=None, seed=1):
    """Return index entries: a type byte, an 8-byte value and an 8-byte hash."""
    rng = random.Random(seed)
    return [
        b"\x20"
        + (rng.randrange(values) if values else rng.getrandbits(63)).to_bytes(8, "big")
        + rng.randbytes(8)
        for _ in range(count)
    ]


def fill(tree, keys):
    for key in keys:
        assert tree.insert(key)


def per_entry(tree, keys):
    """Return the memory overhead per key, in bytes."""
    return (tree.memory - sum(map(len, keys))) / len(keys)


def test_an_empty_tree_is_one_leaf(tree):
    assert (len(tree), tree.height, tree.memory) == (0, 1, SMALL)
    assert tree.scan() == tree.scan(reverse=True) == tree.scan(b"a") == []
    assert tree.count_range(b"", None) == 0
    assert b"" not in tree
    assert not tree.remove(b"a")


def test_keys_are_unique_and_sorted_bytewise(tree):
    keys = [
        b"",
        b"\0",
        b"\0\0",
        b"\0\0\0\0",
        b"\0\0\0\0\0",
        b"\0\1",
        b"a",
        b"a\0",
        b"ab",
        b"b",
        b"\xfe\xff\xff\xff\xff",
        b"\xff",
        b"\xff\xff\xff\xff",
        b"\xff\xff\xff\xff\0",
    ]
    for key in random.Random(1).sample(keys, len(keys)):
        assert tree.insert(key)
        assert not tree.insert(key)
    assert tree.scan() == sorted(keys) == keys
    assert tree.scan(reverse=True) == keys[::-1]
    for at, key in enumerate(keys):
        assert tree.scan(key, limit=1) == [key]
        assert tree.scan(key, reverse=True, limit=1) == keys[:at][-1:]
        assert tree.remove(key)
        assert not tree.remove(key)
        assert tree.insert(key)


def test_the_largest_keys(tree):
    keys = [bytes([n]) * KEY_MAX for n in range(256)]
    keys += [b"p" * (KEY_MAX - 1) + bytes([n]) for n in range(256) if n != ord("p")]
    random.Random(1).shuffle(keys)
    fill(tree, keys)
    assert tree.scan() == sorted(keys)
    with pytest.raises(ValueError, match="too large"):
        tree.insert(b"x" * (KEY_MAX + 1))
    for key in keys:
        assert tree.remove(key)
    assert (len(tree), tree.height) == (0, 1)


def test_a_shared_prefix_is_stored_once(tree):
    keys = [b"p" * 1000 + b"%05d" % n for n in range(20_000)]
    random.Random(1).shuffle(keys)
    fill(tree, keys)
    assert tree.scan() == sorted(keys)
    assert tree.memory / len(keys) < 50


def test_keys_near_a_shared_prefix_share_nodes(tree):
    """Each key is outside the prefix of a full node, and closer to it than the previous key."""
    fill(tree, [b"p" * 1000 + b"%04d" % n for n in range(300)])
    before = tree.memory
    for letter in range(255, ord("p"), -1):
        fill(tree, [b"p" * 500 + bytes([letter])])
    for letter in range(ord("p")):
        fill(tree, [b"p" * 500 + bytes([letter])])
    tree.check()
    assert tree.memory - before < 80 * NODE


@pytest.mark.parametrize("size", [SMALL_KEY_MAX, SMALL_KEY_MAX + 1, KEY_MAX])
def test_long_keys_among_short_ones(tree, size):
    """A long key enlarges its leaf, regardless of its contents. The leaf keeps its position."""
    rng = random.Random(size)
    short = [b"p" * 200 + rng.randbytes(8) for _ in range(2_000)]
    fill(tree, short)
    before = tree.memory
    long = [key + rng.randbytes(size - len(key)) for key in rng.sample(short, 100)]
    long += [rng.randbytes(size) for _ in range(100)]
    fill(tree, long)
    tree.check()
    assert tree.scan() == sorted(short + long)
    assert tree.memory - before < 250 * (NODE if size > SMALL_KEY_MAX else SMALL)
    for key in long:
        assert tree.remove(key)
    tree.check()
    assert tree.scan() == sorted(short)


@pytest.mark.parametrize(("order", "beyond"), [("any", 16), ("up", 6), ("down", 6)])
def test_memory_per_entry(tree, order, beyond):
    keys = entries(30_000)
    if order != "any":
        keys.sort(reverse=order == "down")
    fill(tree, keys)
    assert per_entry(tree, keys) < beyond


@pytest.mark.parametrize("hashes", ["any", "up"])
def test_few_distinct_values_fill_their_nodes(tree, hashes):
    """An index that is built by walking a hash table receives values in random order, and the
    entries of each value in hash order."""
    keys = entries(50_000, values=10)
    if hashes == "up":
        keys.sort(key=lambda key: key[9:])
    fill(tree, keys)
    assert per_entry(tree, keys) < (0 if hashes == "up" else 4)


def test_nearly_sorted_keys_fill_their_nodes(tree):
    """Time-based ids that several threads generate arrive in this order."""
    rng = random.Random(5)
    keys = [
        b"\x20" + (n + rng.randrange(16)).to_bytes(8, "big") + rng.randbytes(8)
        for n in range(50_000)
    ]
    fill(tree, keys)
    assert per_entry(tree, keys) < 1
    for key in keys:
        tree.remove(key)
    fill(tree, reversed(keys))
    assert per_entry(tree, keys) < 1


def test_removing_frees_memory(tree):
    keys = entries(30_000)
    fill(tree, keys)
    full = tree.memory
    random.Random(2).shuffle(keys)
    for key in keys[3000:]:
        assert tree.remove(key)
    tree.check()
    assert tree.memory < full / 4
    assert tree.scan() == sorted(keys[:3000])
    for key in keys[:3000]:
        assert tree.remove(key)
    tree.reserve(0)
    assert (tree.height, len(tree)) == (1, 0)
    assert tree.memory <= 4 * NODE + 3 * SMALL  # the spares for one insert remain


@pytest.mark.parametrize("reverse", [False, True])
def test_removing_from_one_end_frees_memory(tree, reverse):
    keys = sorted(entries(30_000), reverse=reverse)
    fill(tree, keys)
    for key in keys:
        assert tree.remove(key)
    assert (tree.height, len(tree)) == (1, 0)


def test_reserved_inserts_allocate_nothing(tree):
    """The worst case for splits: three keys per node, and every node is full."""
    rng = random.Random(3)
    fill(tree, [rng.randbytes(KEY_MAX) for _ in range(500)])
    keys = [rng.randbytes(KEY_MAX) for _ in range(300)]
    tree.reserve(len(keys))
    memory = tree.memory
    assert all(tree.insert_reserved(key) for key in keys)
    assert tree.memory == memory
    tree.reserve(0)
    assert tree.memory < memory


@pytest.mark.slow
def test_reservation_over_the_budget_changes_nothing():
    tree = BTree(budget=12 << 20)
    keys = entries(1 << 20)
    inserted = []
    with pytest.raises(LimitError):
        for key in keys:
            tree.insert(key)
            inserted.append(key)
    before = tree.memory, tree.spare_count
    with pytest.raises(LimitError):
        tree.reserve(1 << 16)
    assert (tree.memory, tree.spare_count) <= before
    tree.check()
    assert tree.scan() == sorted(inserted)
    for key in inserted:
        assert tree.remove(key)
    assert tree.insert(keys[-1])
    tree.check()
    assert tree.close() == 0


def test_ranges(tree):
    keys = sorted(entries(20_000))
    fill(tree, random.Random(4).sample(keys, len(keys)))
    for low, high in [(0, 1), (5, 6), (17, 1000), (0, 20_000), (3000, 3000), (9000, 8000)]:
        start, end = keys[low], keys[high] if high < len(keys) else None
        count = max(0, high - low)
        assert tree.count_range(start, end) == count


def test_sorted_entries_are_stored_densely(tree):
    keys = sorted(entries(20_000))
    fill(tree, keys)
    assert tree.scan() == keys
    assert per_entry(tree, keys) < 6
