"""Settings: the default storage mode, validation errors, and the values passed to the engine."""

import copy
import dataclasses
import os
import pickle

import pytest

import velocity
import velocity.aio
from support.waiting import run_async
from velocity import Config, ConfigError, StorageMode


def test_default_storage_mode_depends_on_data_dir():
    assert Config().storage_mode is StorageMode.MEMORY_ONLY
    assert Config("d").storage_mode is StorageMode.MEMORY_FIRST
    assert Config("d", storage_mode="hybrid").storage_mode is StorageMode.HYBRID


def test_data_dir_accepts_path_and_bytes(tmp_path):
    assert Config(tmp_path).data_dir == str(tmp_path)
    assert Config(b"caf\xc3\xa9").data_dir == "café"


INVALID = [
    (
        {"data_dir": "d", "storage_mode": "memory-only"},
        "data_dir must be None .*memory-only.*got 'd'",
    ),
    ({"sync_writes": True}, "sync_writes=True requires a data directory"),
    (
        {"data_dir": "d", "storage_mode": "hybrid", "max_memory": 5},
        "max_memory must be None .*got 5.*cache_size",
    ),
    (
        {"quorum_size": 3, "replication_factor": 2},
        r"quorum_size .*1 to replication_factor \(2\), got 3",
    ),
    ({"quorum_size": 4}, r"quorum_size .*replication_factor \(3 if it is not set\), got 4"),
    ({"cluster": {"node_id": "n1"}}, "cluster:.*missing .* 'listen'"),
    ({"cache_siz": 5}, "unknown setting 'cache_siz'. Did you mean 'cache_size'"),
    ({"self": 5}, "unknown setting 'self'"),
    ({"zzz": 5}, "unknown setting 'zzz': expected one of data_dir, storage_mode"),
    ({"flush_interval": 1e300}, "flush_interval"),
    ({"cache_size": 1e300}, "cache_size"),
    ({"data_dir": "d", "cache_size": 16 << 20}, r"is in MiB.*got 16777216 \(16 TiB\).*'64MB'"),
    ({"data_dir": "d", "storage_mode": "memory-first", "cache_size": 100}, "'hybrid' or 'pers"),
    ({"data_dir": "d", "max_memory": "1GB", "cache_size": "16MB"}, "use only max_memory"),
    ({"data_dir": None}, "data_dir is not set.*':memory:'"),
    ({"data_dir": None, "max_memory": "1GB"}, "data_dir is not set.*':memory:'"),
    ({"data_dir": ""}, "data_dir must be a non-empty path"),
]


@pytest.mark.parametrize(("settings", "message"), INVALID, ids=lambda value: str(value)[:40])
def test_invalid_settings_are_rejected(settings, message, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for make in (lambda: Config(**settings), lambda: Config.from_dict(settings)):
        with pytest.raises(ConfigError, match=message):
            make()
    with pytest.raises(ConfigError, match=message):
        velocity.open(**settings)
    assert list(tmp_path.iterdir()) == []


def test_asyncio_rejects_a_missing_path():
    async def main():
        await velocity.aio.open(None)

    with pytest.raises(ConfigError, match="':memory:'"):
        run_async(main())


IN_MEMORY = [
    {"data_dir": ":memory:"},
    {"storage_mode": "memory-only"},
    {"evict": True, "max_memory": "8MB"},
]


@pytest.mark.parametrize("settings", IN_MEMORY, ids=str)
def test_an_in_memory_database_can_be_requested(settings):
    assert Config.from_dict(settings) == Config(**{"data_dir": None} | settings)
    assert Config.from_dict(settings).storage_mode is StorageMode.MEMORY_ONLY


@pytest.mark.parametrize("text", ["", "# data_dir = 'd'\nslow_query = 1\n"])
def test_a_config_file_requires_a_data_dir(tmp_path, text):
    (path := tmp_path / "app.toml").write_text(text, encoding="utf-8")
    with pytest.raises(ConfigError, match=r"app\.toml: data_dir is not set.*':memory:'"):
        Config.from_file(path)
    assert Config.from_file(path, data_dir="d").data_dir == "d"


@pytest.mark.parametrize(
    "config",
    [
        Config(),
        Config("d"),
        Config("d", read_only=True),
        Config("d", read_only=True, cache_size=100),
    ],
    ids=["memory", "directory", "reader", "limited reader"],
)
def test_copies_have_the_same_effect(config):
    for other in (copy.deepcopy(config), pickle.loads(pickle.dumps(config))):
        for each in (other, copy.replace(other), Config.from_dict(dataclasses.asdict(other))):
            assert each == config and each._engine_settings() == config._engine_settings()


def test_cache_size_applies_without_a_storage_mode():
    assert Config("d", cache_size="16MB").storage_mode is StorageMode.PERSISTENT
    for settings in ({}, {"read_only": True}):
        assert Config("d", cache_size=100, **settings)._engine_settings()["cache_size"] == 100 << 20


def test_cache_size_limits_an_in_memory_database():
    assert Config(cache_size=100, max_memory="4MB").max_memory == 4 << 20
    with velocity.open(cache_size="4MB") as db, pytest.raises(velocity.MemoryLimitError):
        db.create_collection("users").put_many((str(n), {"x": "x" * 1000}) for n in range(5000))


def test_a_reader_cannot_have_a_limit_that_the_owner_in_its_process_lacks(tmp_path):
    with velocity.open(tmp_path), pytest.raises(ConfigError, match=r"cache_size=None \(req.* 100"):
        velocity.open(tmp_path, read_only=True, cache_size=100)


def test_setting_names_must_be_strings():
    with pytest.raises(ConfigError, match="5"):
        Config.from_dict({5: 1})


def test_cluster_table_in_a_config_file(tmp_path):
    path = tmp_path / "node.toml"
    path.write_text('data_dir = "d"\n[cluster]\nnode_id = "n1"\n', encoding="utf-8")
    with pytest.raises(ConfigError, match=r"node\.toml: cluster: missing .* 'listen'"):
        Config.from_file(path)
    path.write_text(
        'data_dir = "d"\n[cluster]\nnode_id = "n1"\nlisten = "127.0.0.1:7101"\n', encoding="utf-8"
    )
    assert Config.from_file(path).cluster == velocity.ClusterConfig("n1", "127.0.0.1:7101")


def test_engine_settings():
    persistent = Config("d", storage_mode="persistent", cache_size=1.5, sync_writes=True)
    settings = persistent._engine_settings()
    assert (settings["bounded"], settings["cache_size"], settings["sync_writes"]) == (
        True,
        3 << 19,
        True,
    )
    settings = Config("d", max_memory=1 << 30, flush_interval=1)._engine_settings()
    assert (settings["bounded"], settings["max_memory"], settings["flush_interval"]) == (
        False,
        1 << 30,
        1,
    )


def test_database_requires_a_config_object():
    with pytest.raises(ConfigError, match="dict"):
        velocity.VelocityDB({"data_dir": "d"})
    with velocity.VelocityDB() as db:
        assert db.config == Config()


SIZES = {
    "64MB": 64,
    "64 MiB": 64,
    "2GiB": 2048,
    "512k": 0.5,
    "1.5 gb": 1536,
    "1048576B": 1,
}


@pytest.mark.parametrize("text", SIZES)
def test_sizes_with_units(text):
    assert Config("d", cache_size=text).cache_size == SIZES[text]
    assert Config("d", max_memory=text).max_memory == int(SIZES[text] * 2**20)


def test_a_size_string_may_exceed_the_memory():
    config = Config("d", cache_size="1000TB")
    assert config.cache_size * 2**20 == os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    assert copy.replace(config, timeout=1).cache_size == config.cache_size
    assert Config("d", max_memory="1000TB").max_memory == 1000 << 40


@pytest.mark.parametrize("text", ["64", "MB", "-1MB", "64 parsecs", "", "0MB", "1e3MB"])
def test_invalid_size_strings_are_rejected(text):
    with pytest.raises(ConfigError, match="cache_size.*'64MB'"):
        Config("d", cache_size=text)
    with pytest.raises(ConfigError, match="max_memory.*'2GiB'"):
        Config("d", max_memory=text)


def test_hybrid_differs_from_persistent_only_in_its_hot_set():
    """Most other tests rely on this, and run only in `persistent`."""
    for options in ({}, {"cache_size": 3, "sync_writes": True}, {"read_only": True}):
        hybrid = Config("d", storage_mode="hybrid", **options)
        persistent = Config("d", storage_mode="persistent", **options)
        hot_set = {"keeps_hot_set": not hybrid.read_only}
        assert hybrid._engine_settings() == persistent._engine_settings() | hot_set
        assert not persistent._engine_settings()["keeps_hot_set"]
