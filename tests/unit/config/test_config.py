"""Settings: the default storage mode, validation errors, and the values passed to the engine."""

import pytest

import velocity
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
]


@pytest.mark.parametrize(("settings", "message"), INVALID, ids=lambda value: str(value)[:40])
def test_invalid_settings_are_rejected(settings, message):
    for make in (lambda: Config(**settings), lambda: Config.from_dict(settings)):
        with pytest.raises(ConfigError, match=message):
            make()
    with pytest.raises(ConfigError, match=message):
        velocity.open(**settings)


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
    "1TB": 1 << 20,
    "1048576B": 1,
}


@pytest.mark.parametrize("text", SIZES)
def test_sizes_with_units(text):
    assert Config("d", cache_size=text).cache_size == SIZES[text]
    assert Config("d", max_memory=text).max_memory == int(SIZES[text] * 2**20)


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
