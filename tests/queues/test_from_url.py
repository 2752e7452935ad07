"""velocity.from_url."""

import os
from urllib.parse import quote

import pytest

import velocity
from support.access import GRANTS, issue_certificates
from support.waiting import run_async


def test_a_directory_is_shared_and_takes_settings(tmp_path, monkeypatch):
    path = tmp_path / "a b+é?#%"
    settings = "sync_writes=True&storage_mode=persistent&cache_size=8MB&timeout=1.5"
    with velocity.from_url(f"velocity://{quote(str(path))}?{settings}", timeout=7) as db:
        config = db.config
        assert (config.data_dir, config.share, config.sync_writes) == (str(path), True, True)
        assert (config.storage_mode.value, config.cache_size, config.timeout) == (
            "persistent",
            8,
            7,
        )
    monkeypatch.chdir(tmp_path)
    velocity.from_url("velocity://./data?share=0").close()
    with velocity.from_url("velocity://./data/?read_only=true") as db:
        assert db.config.read_only and sorted(os.listdir()) == [path.name, "data"]


def test_a_server_is_reached_by_address_or_socket(tmp_path):
    tls = issue_certificates(tmp_path, "a")["a"]

    async def owner_of(url):
        async with velocity.aio.from_url(url) as db:
            return await db.list_collections()

    with (
        velocity.open(access=GRANTS) as db,
        velocity.serve(db, "127.0.0.1:0", f"unix:{tmp_path}/a+b", tls=tls) as server,
    ):
        db.create_collection("jobs")
        tcp = f"{server.addresses[0]},{server.addresses[0]}"
        files = f"tls_ca={tls.ca}&tls_cert={tls.cert}&tls_key={tls.key}"
        for url in (f"velocity://{tcp}/?{files}", f"VELOCITY://?socket={tmp_path}/a+b"):
            assert run_async(owner_of(f"{url}&token=read-only%20jobs&timeout=60")) == ["jobs"]


@pytest.mark.unsampled
@pytest.mark.parametrize(
    ("url", "message"),
    [
        (None, "must be a string of the form"),
        ("data/", "must be a string of the form"),
        ("velocity://", "exactly one of the forms"),
        ("velocity:///", "no directory"),
        ("velocity://data/jobs", "For a directory"),
        ("velocity://localhost", "HOST:PORT"),
        ("velocity://a:1?socket=/s", "exactly one of the forms"),
        ("velocity://./a#b", "fragment"),
        ("velocity://./a?sync_write=1", "Did you mean 'sync_writes'"),
        ("velocity://./a?sync_writes=maybe", "sync_writes"),
        ("velocity://./a?timeout=1&timeout=2", "twice"),
        ("velocity://./a?token=secret", "unknown parameter 'token'"),
        ("velocity://a:1?secret", "name=value"),
        ("velocity://a:1?tls_ca=ca.pem", "all of the parameters"),
        ("velocity://user:secret@a:1", "credentials"),
        ("redis://a:1", "unknown URL scheme"),
    ],
)
def test_an_invalid_url_is_rejected_without_being_quoted(tmp_path, monkeypatch, url, message):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(velocity.ConfigError, match=message) as error:
        velocity.from_url(url)
    assert "secret" not in str(error.value) and os.listdir() == []


def test_open_rejects_a_url(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(velocity.ConfigError, match="velocity.from_url"):
        velocity.open(f"velocity://{tmp_path}/data")
    assert os.listdir() == []
