"""velocity serve, standalone and as nodes: certificates, cluster commands and simulate."""

import contextlib
import json
import shutil
import socket
import subprocess
import sys
import time
from importlib.util import find_spec
from pathlib import Path

VELOCITY = [sys.executable, "-m", "velocity"]
Path("settings.toml").write_text('storage_mode = "hybrid"\ntimeout = 60\n')


def command(*words):
    """Run a command. Retry a client, whose timeout may be too short on a busy machine."""
    for _ in range(12):
        run = subprocess.run([*VELOCITY, *words], capture_output=True, text=True)
        if run.returncode == 0 or "--connect" not in words:
            break
        time.sleep(0.2)
    assert run.returncode == 0, (words, run.returncode, run.stderr)
    return run.stdout


def serve(*words):
    """Start a server that runs until the program exits, and return its addresses."""
    server = running.enter_context(
        subprocess.Popen(
            [*VELOCITY, "serve", "--config", "settings.toml", *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
    )
    running.callback(server.terminate)
    servers.append(server)
    ready, *addresses = server.stdout.readline().split()
    assert ready == "ready"
    return addresses


def free_address():
    """Reserve a port. On Linux, a server can listen on a port that another socket has bound."""
    holder = running.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    address = f"127.0.0.1:{holder.getsockname()[1]}"
    if sys.platform != "linux":
        holder.close()
    return address


def tls(name):
    return (
        [
            "--tls-ca",
            "certs/ca.pem",
            "--tls-cert",
            f"certs/{name}.pem",
            "--tls-key",
            f"certs/{name}.key",
        ]
        if secure
        else []
    )


def members():
    return {
        each["node_id"]: each
        for each in map(
            json.loads,
            command("cluster", "members", "--connect", first, *tls("admin"), "--json").splitlines(),
        )
    }


secure, servers = shutil.which("openssl"), []
if secure:
    made = json.loads(
        command(
            "cluster",
            "init-certs",
            "certs",
            "n1=127.0.0.1",
            "n2=127.0.0.1",
            "n3=127.0.0.1,localhost",
            "admin",
            "--json",
        )
    )
    assert {"ca.pem", "n1.pem", "n1.key", "admin.pem"} <= {
        Path(file).name for file in made["files"]
    }
else:
    print("not checked, the program openssl is not installed: certificates")

with contextlib.ExitStack() as running:
    [address] = serve("-d", "alone", "--insecure")
    assert address.startswith("unix:") and address.endswith("alone/velocity.sock")
    command("put", "--connect", "unix:alone/velocity.sock", "users", "ada", '{"age": 36}')
    assert json.loads(command("get", "--connect", "unix:alone/velocity.sock", "users", "ada")) == {
        "age": 36
    }

    if find_spec("pysyncobj"):
        first, second, third = free_address(), free_address(), free_address()
        assert serve(
            "--node-id",
            "n1",
            "-d",
            "n1",
            "--listen",
            first,
            "--peer",
            f"n2={second}",
            "--metadata",
            "rack=4",
            *tls("n1"),
        ) == [first]
        serve(
            "--node-id", "n2", "-d", "n2", "--listen", second, "--peer", f"n1={first}", *tls("n2")
        )
        command("cluster", "add", "n3", third, "--connect", second, *tls("admin"))
        serve("--node-id", "n3", "-d", "n3", "--listen", third, "--join", first, *tls("n3"))
        found = members()
        assert (
            list(found) == ["n1", "n2", "n3"]
            and found["n1"].items()
            >= {"address": first, "state": "alive", "metadata": {"rack": "4"}}.items()
        )
        assert {"role", "trouble", "lag"} <= found["n2"].keys()
        command("cluster", "remove", "n3", "--connect", first, *tls("admin"))
        assert members()["n3"]["state"] == "left"
        assert json.loads(
            command(
                "simulate",
                "--seed",
                "1",
                "--schedules",
                "2",
                "--nodes",
                "3",
                "--steps",
                "200",
                "--json",
            )
        )
        command("simulate", "--eventual", "--seed", "1", "--schedules", "1", "--steps", "50")
    else:
        print("not checked, pysyncobj is not installed: nodes and simulate")
assert [server.returncode for server in servers] == [0] * len(servers)
