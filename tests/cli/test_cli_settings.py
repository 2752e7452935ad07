"""Flags override the config file, which overrides the environment, which overrides the defaults."""

import itertools
from pathlib import Path

import pytest

import velocity
from velocity import ConfigError
from velocity.py.tools.cli import main
from velocity.py.tools.cli.common.settings import Settings
from velocity.py.tools.cli.program import make_parser
from velocity.py.tools.cli.serving.options import server_config

TLS = "--tls-ca ca.pem --tls-cert n1.pem --tls-key n1.key"
NODE = """
data_dir = "data"
[cluster]
node_id = "n1"
listen = "127.0.0.1:7101"
peers = {n2 = "127.0.0.1:7102"}
tls = {ca = "ca.pem", cert = "n1.pem", key = "n1.key", check_hostname = false}
"""


@pytest.fixture(autouse=True)
def workspace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("VELOCITY_DATA_DIR", raising=False)


def serve_config(toml, *flags):
    """The Config that `serve` opens, with a config file unless toml is None."""
    if toml is not None:
        Path("f.toml").write_text(toml)
        flags = ("--config", "f.toml", *flags)
    options = make_parser().parse_args(["serve", *flags])
    return server_config(options, Settings(options))


@pytest.mark.parametrize(
    ("flag", "variable", "file"), list(itertools.product([True, False], repeat=3))
)
def test_precedence_of_the_data_directory(flag, variable, file, monkeypatch, capsys):
    monkeypatch.setenv("VELOCITY_DATA_DIR", "variable" if variable else "")
    arguments = ('data_dir = "file"' if file else "", *(["-d", "flag"] if flag else []))
    if flag or variable or file:
        assert serve_config(*arguments).data_dir == (
            "flag" if flag else "file" if file else "variable"
        )
    else:
        with pytest.raises(ConfigError, match="no data directory given"):
            serve_config(*arguments)
    assert capsys.readouterr().err == ""


def test_a_config_file_leaves_the_other_defaults():
    assert serve_config("", "-d", "data") == serve_config(None, "-d", "data")
    toml = 'storage_mode = "hybrid"\nslow_query = 2'
    from_file = serve_config(toml, "-d", "data")
    assert (from_file.storage_mode, from_file.slow_query) == ("hybrid", 2)
    from_flags = serve_config(
        toml, "-d", "data", "--storage-mode", "persistent", "--slow-query", "0"
    )
    assert (from_flags.storage_mode, from_flags.slow_query) == ("persistent", 0)


def test_the_limits_of_queries_have_flags():
    config = serve_config("query_timeout = 9", "-d", "data", "--query-memory", "2MB")
    assert (config.query_timeout, config.query_memory) == (9, 2 << 20)
    config = serve_config(None, "-d", "data", "--query-timeout", "0.5", "--query-memory", "1000")
    assert (config.query_timeout, config.query_memory) == (0.5, 1000)


@pytest.mark.parametrize(
    ("toml", "mode"),
    {
        'data_dir = "data"\nmax_memory = "8MB"': "memory-first",
        'evict = true\nmax_memory = "8MB"': "memory-only",
        'data_dir = ":memory:"': "memory-only",
        'storage_mode = "memory-only"': "memory-only",
    }.items(),
)
def test_settings_that_imply_a_mode(toml, mode):
    assert serve_config(toml).storage_mode == mode


@pytest.mark.parametrize(
    "arguments",
    [
        (None, "--storage-mode", "memory-only"),
        ('storage_mode = "memory-only"',),
        ('evict = true\nmax_memory = "8MB"',),
        ('data_dir = ":memory:"',),
    ],
)
def test_memory_only_overrides_the_variable(arguments, monkeypatch):
    monkeypatch.setenv("VELOCITY_DATA_DIR", "data")
    assert serve_config(*arguments).data_dir is None


@pytest.mark.parametrize(
    "toml", ['storage_mode = "memory-only"', 'evict = true\nmax_memory = "8MB"']
)
def test_memory_only_in_the_file_conflicts_with_a_directory_flag(toml):
    with pytest.raises(
        ConfigError, match="from --data-dir conflicts with memory-only mode from f.toml"
    ):
        serve_config(toml, "-d", "data")


def test_node_flags_override_the_cluster_table_key_by_key():
    tls = velocity.TLSConfig("ca.pem", "n1.pem", "n1.key", check_hostname=False)
    peers = {"n2": "127.0.0.1:7102"}
    assert serve_config(NODE, "--node-id", "n3").cluster == velocity.ClusterConfig(
        "n3", "127.0.0.1:7101", peers, tls=tls
    )
    flags = [
        "--listen",
        "127.0.0.1:7103",
        "--metadata",
        "a=b",
        "--insecure",
        "--tls-ca",
        "a",
        "--tls-cert",
        "b",
        "--tls-key",
        "c",
    ]
    assert serve_config(NODE, *flags).cluster == velocity.ClusterConfig(
        "n1",
        "127.0.0.1:7103",
        peers,
        None,
        {"a": "b"},
        velocity.TLSConfig("a", "b", "c", False),
        True,
    )


def test_a_config_file_with_a_byte_order_mark():
    Path("f.toml").write_text('data_dir = "dätä"\r\n', "utf-8-sig")
    assert velocity.Config.from_file("f.toml").data_dir == "dätä"


@pytest.mark.parametrize(("encoding", "line"), [("utf-16", 1), ("windows-1252", 2)])
def test_a_config_file_must_be_utf8(encoding, line):
    Path("f.toml").write_text('# Settings\ndata_dir = "dätä"\n', encoding)
    with pytest.raises(ConfigError, match=f"^f.toml: line {line} is not UTF-8"):
        velocity.Config.from_file("f.toml")


def test_an_error_names_the_file_only_if_the_setting_is_from_it():
    with pytest.raises(ConfigError, match="^f.toml: unknown setting 'colour'"):
        serve_config("colour = 1", "-d", "data")
    with pytest.raises(ConfigError, match="^data_dir"):
        serve_config("", "-d", "a\0")
    with pytest.raises(ConfigError, match="must be a non-empty path"):
        serve_config(None, "-d", "data", "--config", "")


@pytest.mark.parametrize(
    "toml", ['storage_mode = "memory-only"', 'data_dir = "data"', 'cache_size = "16MB"']
)
def test_bench_uses_its_own_directory(toml, monkeypatch):
    monkeypatch.setenv("VELOCITY_DATA_DIR", "data")
    Path("f.toml").write_text(toml)
    assert main(["bench", "--documents", "5", "--config", "f.toml"]) == 0
    assert not Path("data").exists()


@pytest.mark.parametrize(
    ("command", "message"),
    {
        "put -d data users a {} --tls-ca ca.pem": "require --connect",
        "put -d data users a {} --timeout 1": "--timeout requires --connect",
        "put --connect unix:data/velocity.sock users a {} --storage-mode hybrid": "--data-dir",
        "put -d data users a {} --storage-mode hybrid": "must be persistent",
        f"put --connect velocity://./new users a {{}} {TLS}": "the address of a server",
        f"serve -d new {TLS}": "do not apply to unix sockets",
        "serve -d new --http-write": "require --http",
        "serve -d new --http-token token.txt": "require --http",
    }.items(),
)
def test_a_flag_that_cannot_apply_is_an_error(command, message, capsys):
    with (
        velocity.open("data", storage_mode="persistent") as db,
        velocity.serve(db, "unix:data/velocity.sock"),
    ):
        try:
            code = main(command.split())
        except SystemExit as exit:
            code = exit.code
        assert db.list_collections() == [] and not Path("new").exists()
    assert code == 2 and message in capsys.readouterr().err
