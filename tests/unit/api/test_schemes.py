"""velocity.connect with a URL: registered schemes, entry points, and errors."""

import contextlib
import itertools
import traceback

import pytest

import velocity
import velocity.aio
from examples.sqlite_backend.velocity_sqlite import SQLiteBackend
from support.waiting import run_async
from velocity import ConfigError
from velocity.backend import ConnectOptions, register_backend

SQLITE = "examples.sqlite_backend.velocity_sqlite:SQLiteBackend"
PASSWORD = "hunter2"
numbers = itertools.count()


@pytest.fixture
def scheme():
    """Registrations last as long as the process, so each test has its own scheme."""
    return f"test{next(numbers)}+db"


@pytest.fixture
def install(tmp_path, monkeypatch, scheme):
    """Puts a distribution on the path whose entry point provides the scheme."""

    def install(name, target):
        info = tmp_path / name / f"{name}-1.0.dist-info"
        info.mkdir(parents=True)
        (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n")
        (info / "entry_points.txt").write_text(f"[velocity.backends]\n{scheme} = {target}\n")
        monkeypatch.syspath_prepend(info.parent)
        return info.parent

    return install


def rejection(*addresses):
    """The message of connect's ConfigError. No exception in its chain has the password."""
    with pytest.raises(ConfigError) as caught:
        velocity.connect(*addresses)
    assert PASSWORD not in "".join(traceback.format_exception(caught.value))
    return str(caught.value)


def test_a_factory_gets_the_url_and_the_options(scheme, tmp_path):
    calls = []

    def factory(url, options):
        calls.append((url, options))
        return SQLiteBackend(url, options)

    register_backend(scheme, factory)
    url = f"{scheme.upper()}://{tmp_path}/db"
    with velocity.connect(url, timeout=7, default=str, insecure=True) as db:
        db.create_collection("files").put("a", {"kind": int})
        assert db["files"]["a"]["kind"] == "<class 'int'>"
    assert calls == [(url, ConnectOptions(None, 7, str, True))]


def test_a_scheme_has_one_factory(scheme):
    register_backend(scheme, SQLiteBackend)
    register_backend(scheme, SQLiteBackend)
    for taken in (scheme, "velocity"):
        with pytest.raises(ConfigError, match="already registered"):
            register_backend(taken, print)


@pytest.mark.parametrize("name", ["", "unix", "UNIX", "my_db", "db://", "1db", None])
def test_an_invalid_scheme_cannot_be_registered(name):
    with pytest.raises(ConfigError, match="scheme must be"):
        register_backend(name, SQLiteBackend)


def test_a_factory_must_be_callable(scheme):
    with pytest.raises(ConfigError, match="factory must be callable, got str"):
        register_backend(scheme, SQLITE)


def test_a_factory_that_returns_nothing_does_not_open_a_database_in_memory(scheme):
    register_backend(scheme, lambda url, options: None)
    assert "must return a backend, got None" in rejection(f"{scheme}://ada:{PASSWORD}@localhost")


def test_an_entry_point_must_be_callable(scheme, install):
    install("first", SQLITE.partition(":")[0])
    assert "must be callable, got module" in rejection(f"{scheme}://db")


def test_open_does_not_create_a_directory_for_a_url(scheme, install, tmp_path, monkeypatch):
    install("first", SQLITE)
    monkeypatch.chdir(tmp_path)
    for known in (scheme, "velocity"):
        with pytest.raises(ConfigError, match=r"velocity\.connect") as caught:
            velocity.open(f"{known}://ada:{PASSWORD}@localhost")
        assert PASSWORD not in str(caught.value)
        assert not (tmp_path / f"{known}:").exists()


def test_open_accepts_other_directories_that_look_like_urls(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "velocity:" / "data").mkdir(parents=True)
    for scheme in ("velocity", "missing"):
        velocity.open(f"{scheme}://data").close()
        assert (tmp_path / f"{scheme}:" / "data" / "MANIFEST").exists()


def test_an_entry_point_provides_a_scheme(scheme, install, tmp_path):
    install("first", SQLITE)
    install("same", SQLITE)
    with velocity.connect(f"{scheme}://{tmp_path}/db") as db:
        assert db.create_collection("users").put("ada", {}) == 1
    assert (tmp_path / "db").read_bytes().startswith(b"SQLite")


def test_an_unknown_scheme_lists_the_known_ones(scheme, install):
    install("first", SQLITE)
    message = rejection(f"missing://ada:{PASSWORD}@localhost/db")
    assert message.startswith("unknown URL scheme 'missing'")
    assert scheme in message and "velocity" in message


def test_two_providers_require_a_choice(scheme, install, tmp_path):
    install("first", SQLITE)
    install("second", "other:Backend")
    message = rejection(f"{scheme}://ada:{PASSWORD}@localhost/db")
    assert SQLITE in message and "other:Backend" in message
    register_backend(scheme, SQLiteBackend)
    with velocity.connect(f"{scheme}://{tmp_path}/db") as db:
        assert db.list_collections() == []


@pytest.mark.parametrize(
    ("source", "reason"),
    [
        ("import a_missing_driver", "a_missing_driver"),
        ("raise OSError('no driver')", "no driver"),
        ("def (", "invalid syntax"),
        ("", "has no attribute 'Backend'"),
    ],
)
def test_a_provider_that_fails_to_load(scheme, install, source, reason):
    module = f"provider{next(numbers)}"
    (install("broken", f"{module}:Backend") / f"{module}.py").write_text(source)
    message = rejection(f"{scheme}://ada:{PASSWORD}@localhost/db")
    assert message.startswith(f"cannot load the {scheme!r} backend {module}:Backend")
    assert reason in message


@pytest.mark.parametrize(
    ("addresses", "reason"),
    [
        ([f"velocity://ada:{PASSWORD}@localhost:1"], "must not have credentials"),
        ([f"velocity://localhost:1/?password={PASSWORD}"], "must not have parameters"),
        ([f"my_db://ada:{PASSWORD}@localhost"], "unknown URL scheme 'my_db'"),
        ([f" velocity://ada:{PASSWORD}@localhost"], "unknown URL scheme ' velocity'"),
        (
            ["localhost:1", f"velocity://ada:{PASSWORD}@localhost:1"],
            "a URL must be the only address, got 2",
        ),
    ],
)
def test_errors_do_not_show_a_password(addresses, reason):
    assert reason in rejection(*addresses)


def test_a_velocity_url_tries_each_server(tmp_path):
    with velocity.open() as owner, contextlib.closing(velocity.serve(owner, "127.0.0.1:0")) as one:
        owner.create_collection("users")
        [address] = one.addresses
        for url in (f"velocity://{address}/", f"velocity://unix:{tmp_path}/absent,{address}"):
            with velocity.connect(url) as db:
                assert db.list_collections() == ["users"]


def test_unix_with_three_slashes_is_a_socket(tmp_path):
    with velocity.open() as owner, contextlib.closing(velocity.serve(owner, f"unix:{tmp_path}/s")):
        owner.create_collection("users")
        with velocity.connect(f"unix://{tmp_path}/s") as db:
            assert db.list_collections() == ["users"]


def test_asyncio_connects_by_url(scheme, install, tmp_path):
    install("first", SQLITE)

    async def main():
        async with velocity.aio.connect(f"{scheme}://{tmp_path}/db") as db:
            users = await db.create_collection("users")
            await users.put("ada", {"age": 36})
            assert [user["age"] async for user in users.scan()] == [36]
        with pytest.raises(ConfigError, match="unknown URL scheme"):
            await velocity.aio.connect("missing://")

    run_async(main())
