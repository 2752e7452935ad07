"""Every setting as a keyword, enum, string, dict and TOML, and invalid settings."""

import velocity
from velocity import Config, ConfigError, Consistency, StorageMode, VelocityDB

config = Config(
    data_dir="a",
    storage_mode=StorageMode.MEMORY_FIRST,
    default_consistency=Consistency.STRONG,
    cache_size=10,
    max_memory=100 << 20,
    sync_writes=True,
    flush_interval=0.01,
    replication_factor=5,
    quorum_size=3,
    cluster=None,
)
with VelocityDB(config) as db:
    assert db.config is config and not db.closed
    assert db.create_collection("c").consistency is Consistency.STRONG
assert db.closed
assert (config.data_dir, config.cache_size, config.max_memory) == ("a", 10, 100 << 20)
assert (config.sync_writes, config.flush_interval) == (True, 0.01)
assert (config.replication_factor, config.quorum_size, config.cluster) == (5, 3, None)

usual = Config()
assert (
    usual.storage_mode is StorageMode.MEMORY_ONLY and usual.default_consistency is Consistency.LOCAL
)
assert (usual.cache_size, usual.max_memory, usual.sync_writes, usual.flush_interval) == (
    100,
    None,
    False,
    0.05,
)
assert (usual.replication_factor, usual.quorum_size) == (3, None)
assert Config("d").storage_mode is StorageMode.MEMORY_FIRST
assert Config.from_dict(settings={"data_dir": "d", "storage_mode": "hybrid"}) == Config(
    "d", storage_mode="hybrid"
)

with open("node.toml", "w") as file:
    file.write(
        'data_dir = "b"\nstorage_mode = "persistent"\ndefault_consistency = "quorum"\ncache_size = 5\n'
    )
with velocity.VelocityDB(config=Config.from_file(path="node.toml")) as db:
    assert db.config.storage_mode is StorageMode.PERSISTENT
    assert db.config.default_consistency.value == "quorum"

for mode in "memory-first", "hybrid", "persistent":  # a directory opens in each of them
    with velocity.open("b", storage_mode=mode) as db:
        made = db.create_collection("c", if_not_exists=True)
        made.put(mode, {})
        assert StorageMode(mode).durable and StorageMode(mode).bounded is (mode != "memory-first")
assert len(velocity.open("b")["c"]) == 3
assert not StorageMode("memory-only").durable
assert [level.value for level in Consistency] == ["local", "eventual", "quorum", "strong"]
assert [level.level for level in Consistency] == [0, 1, 2, 3] and Consistency.of_level(
    level=2
) is Consistency.QUORUM

with velocity.open(
    "c",
    storage_mode="persistent",
    default_consistency="local",
    cache_size=1,
    max_memory=None,
    sync_writes=False,
    flush_interval=1,
    replication_factor=1,
    quorum_size=1,
    cluster=None,
) as db:
    assert db.config.flush_interval == 1 and db.config.cache_size == 1

for wrong in (
    {"storage_mode": "fast"},
    {"storage_mode": "persistent"},
    {"data_dir": "x", "storage_mode": "memory-only"},
    {"cache_size": 0},
    {"colour": 1},
    {"sync_writes": True},
    {"flush_interval": -1},
    {"quorum_size": 4},
    {"default_consistency": "some"},
):
    try:
        velocity.open(**wrong)
    except ConfigError as error:
        assert list(wrong)[-1] in str(error) or "data_dir" in str(error), error
    else:
        raise AssertionError(wrong)
