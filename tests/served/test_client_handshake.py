"""The options that a client sends in HELLO: its timeout and its token."""

import math
import socket

import pytest

import velocity
from support.handshakes import rejecting_server
from support.waiting import DEADLINE
from velocity import ConfigError, PermissionDeniedError
from velocity.backend import ConnectOptions
from velocity.py.tools.cli import main
from velocity.py.wire.frames import FrameError
from velocity.py.wire.handshake import check_hello, hello
from velocity.py.wire.values import encoded

pytestmark = pytest.mark.unsampled

SECRET = "s3cret"


@pytest.mark.parametrize("silent_addresses", [0, 1])
def test_a_rejected_token_is_raised_without_a_retry(silent_addresses):
    with rejecting_server() as (address, options), socket.create_server(("127.0.0.1", 0)) as silent:
        others = [f"127.0.0.1:{silent.getsockname()[1]}"] * silent_addresses
        with pytest.raises(PermissionDeniedError, match="unknown token"):
            velocity.connect(*others, address, timeout=DEADLINE, token=SECRET)
    failover = {"fails_over": True} if others else {}
    assert options.result(DEADLINE) == {
        "timeout": DEADLINE,
        "token": SECRET,
        "types": True,
        **failover,
    }


@pytest.mark.parametrize(("flag", "expected"), [(True, SECRET), (False, "inherited")])
def test_commands_take_a_token_from_a_file_or_the_environment(
    flag, expected, tmp_path, monkeypatch, capsys
):
    monkeypatch.setenv("VELOCITY_TOKEN", "inherited")
    (tmp_path / "token").write_text(f"{SECRET}\n")
    arguments = ["--token-file", str(tmp_path / "token")] if flag else []
    with rejecting_server() as (address, options):
        assert main(["collections", "--connect", address, *arguments]) != 0
    assert options.result(DEADLINE)["token"] == expected
    assert "unknown token" in (error := capsys.readouterr().err) and expected not in error


@pytest.mark.parametrize(
    ("contents", "message"), [(None, "cannot read"), (b"\n", "is empty"), (b"\xff", "UTF-8")]
)
def test_an_invalid_token_file_is_reported(contents, message, tmp_path, capsys):
    if contents is not None:
        (tmp_path / "token").write_bytes(contents)
    arguments = ["--connect", f"unix:{tmp_path}/none", "--token-file", str(tmp_path / "token")]
    assert main(["collections", *arguments]) == 2
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("token", ["", SECRET.encode(), f"{SECRET}\n", SECRET * 400], ids=len)
def test_an_invalid_token_is_rejected_without_being_shown(token, tmp_path):
    with pytest.raises(ConfigError, match="token must") as failed:
        velocity.connect(f"unix:{tmp_path}/none", token=token)
    assert SECRET not in str(failed.value)


def test_a_token_is_in_no_repr():
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        with velocity.connect(*server.addresses, token=SECRET) as remote:
            assert SECRET not in repr([remote, remote.config, ConnectOptions(token=SECRET)])


@pytest.mark.parametrize("timeout", [0, math.inf])
def test_a_timeout_that_bounds_nothing_is_not_sent(timeout):
    assert check_hello(hello(bytes(16), timeout)) == {"types": True}


@pytest.mark.parametrize(
    "body",
    [b"\xff", *(encoded({"timeout": each}) for each in (0, -1, True, "1", math.nan))]
    + [encoded({"token": 1})],
    ids=bytes.hex,
)
def test_invalid_options_are_rejected(body):
    head = hello(bytes(16))
    with pytest.raises(FrameError, match="invalid handshake"):
        check_hello(head[: len(head) - len(encoded({"types": True}))] + body)
