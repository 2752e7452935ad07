"""Fixtures and tracing agents wrap I/O functions, which must not change how errors are handled."""

import builtins
import errno
import os
import signal
import socket
import threading

import pytest

import velocity
from support.interrupts import interrupting_signal
from support.processes.owner import Owner

WRAPPED = {
    builtins: ["open"],
    os: ["open", "stat", "read", "write"],
    socket: ["create_connection", "recv_fds"],
    socket.socket: ["connect", "send", "sendall", "recv"],
}


@pytest.fixture(autouse=True)
def wrappers(monkeypatch):
    def wrapped(function):
        return lambda *args, **kwargs: function(*args, **kwargs)

    for holder, names in WRAPPED.items():
        for name in names:
            monkeypatch.setattr(holder, name, wrapped(getattr(holder, name)))


@pytest.fixture
def silent_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def fail_to_open_cgroups(monkeypatch, error):
    def failing(path, *args, real_open=open, **kwargs):
        if "cgroup" in str(path):
            raise error
        return real_open(path, *args, **kwargs)

    monkeypatch.setattr(builtins, "open", failing)


@pytest.mark.parametrize(
    "error",
    [FileNotFoundError(errno.ENOENT, "absent"), PermissionError("sandbox"), OSError("no files")],
    ids=repr,
)
def test_an_unreadable_optional_file_is_ignored(monkeypatch, error):
    fail_to_open_cgroups(monkeypatch, error)
    with velocity.open() as db:
        assert db.create_collection("users").put("ada", {}) == 1


def test_file_errors_keep_their_class(tmp_path):
    with pytest.raises(velocity.StorageError):
        velocity.restore(tmp_path / "absent.vdb", tmp_path / "data")


def test_a_missing_or_silent_server_is_unavailable(tmp_path, silent_address):
    for address in (f"unix:{tmp_path}/absent.sock", silent_address):
        with pytest.raises(velocity.UnavailableError):
            velocity.connect(address, timeout=0.1)


@pytest.mark.slow
def test_a_paused_server_is_unavailable_and_a_dead_owner_is_replaced(tmp_path):
    with Owner(tmp_path, share=True) as owner, velocity.open(tmp_path, share=True) as guest:
        guest.create_collection("users")
        with velocity.connect(f"unix:{tmp_path}/velocity.sock", timeout=1) as client:
            owner.pause()
            with pytest.raises(velocity.UnavailableError):
                client.list_collections()
        owner.kill()
        assert guest.list_collections() == ["users"]


@pytest.mark.slow
def test_a_time_limit_that_looks_like_the_timeout_of_the_socket_is_raised(tmp_path):
    error = TimeoutError("timed out")

    def interrupt(number, frame):
        threading.Event().wait(2)  # until the socket's timeout is due too
        raise error

    with (
        Owner(tmp_path, share=True) as owner,
        velocity.connect(f"unix:{tmp_path}/velocity.sock", timeout=2) as client,
        interrupting_signal(interrupt) as number,
    ):
        owner.pause()
        with pytest.raises(TimeoutError) as caught:
            threading.Timer(0.1, signal.pthread_kill, (threading.get_ident(), number)).start()
            client.list_collections()
        assert caught.value is error
