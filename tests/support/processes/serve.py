"""A process of `velocity serve` that keeps its address and its data across restarts."""

import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlencode

from support.cluster.clusters import free_ports
from support.cluster.deployment import VELOCITY, environment_for
from support.processes.programs import Program
from support.waiting import DEADLINE
from velocity.py.tools.cli.admin.certificates import make_certificates

HOST = "127.0.0.1"


class ServeProcess:
    """`transport` is unix, tcp or tls, and `config` is TOML. Clients pass `url` to `from_url`."""

    def __init__(
        self,
        directory: Path,
        transport: str,
        config: str = "",
        flags: Sequence[str] = (),
        launcher: Sequence[str] = (),
    ) -> None:
        if transport == "unix":
            address, self.url = f"unix:{directory}/socket", f"velocity://?socket={directory}/socket"
        else:
            address = f"{HOST}:{free_ports(1)[0]}"
            self.url = f"velocity://{address}"
        (directory / "server.toml").write_text(config)
        self._command = [*launcher, *VELOCITY, "serve", "-d", directory / "data"]
        self._command += ["--listen", address, "--config", directory / "server.toml", *flags]
        if transport == "tls":
            make_certificates(str(directory / "tls"), {"app": [HOST]})
            names = {"ca": "ca.pem", "cert": "app.pem", "key": "app.key"}
            files = {kind: directory / "tls" / name for kind, name in names.items()}
            self._command += [f"--tls-{kind}={path}" for kind, path in files.items()]
            self.url += "?" + urlencode({f"tls_{kind}": path for kind, path in files.items()})
        self.start()

    def __enter__(self) -> ServeProcess:
        return self

    def __exit__(self, *error: object) -> None:
        self.process.kill()
        self.process.wait(DEADLINE)

    def restart(self, stop: signal.Signals) -> None:
        """End the server with SIGTERM or SIGKILL, and start it again."""
        self.stop(stop)
        self.start()

    def stop(self, stop: signal.Signals) -> None:
        self.process.send_signal(stop)
        assert self.process.wait(DEADLINE) == (0 if stop == signal.SIGTERM else -stop)

    def start(self) -> None:
        environment = environment_for(sys.executable)
        self.process = Program(self._command, env=environment, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout.readline().startswith("ready ")
