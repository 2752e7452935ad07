"""A private Redis server. tools/with-redis.sh provides the program."""

import contextlib
import shutil
import subprocess

import pytest

from support.processes.programs import Program
from support.waiting import attempts

requires_redis = pytest.mark.skipif(
    not shutil.which("redis-server"), reason="requires redis-server"
)


@contextlib.contextmanager
def redis_server(directory, port):
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with Program(command, cwd=directory, stdout=subprocess.PIPE, text=True) as server:
        for _ in attempts():
            line = server.stdout.readline()
            assert line, "redis-server has exited"
            if "Ready to accept connections" in line:
                break
        yield
        server.kill()
