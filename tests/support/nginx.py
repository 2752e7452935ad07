"""A real nginx that keeps all its files in one directory."""

import grp
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from support.processes.programs import Program
from support.waiting import eventually

NGINX = shutil.which("nginx")
BUFFERS = "client_body", "proxy", "fastcgi", "scgi", "uwsgi"
# Only root changes its user. The default group, nobody, does not exist on Debian.
USER = f"user root {grp.getgrgid(0).gr_name};" if os.geteuid() == 0 else ""


@contextmanager
def nginx(directory: Path, http: str, port: int) -> Iterator[None]:
    """Run with these directives in the `http` block, which must listen on the loopback port."""
    paths = "".join(f"{name}_temp_path {directory / name};\n" for name in BUFFERS)
    configuration = directory / "nginx.conf"
    configuration.write_text(
        f"{USER} daemon off; master_process off; pid {directory / 'nginx.pid'};\n"
        f"events {{}}\nhttp {{\naccess_log off;\n{paths}{http}}}\n"
    )
    command = [NGINX, "-e", "stderr", "-p", directory, "-c", configuration]
    with Program(command, stderr=subprocess.PIPE, text=True) as program:

        def is_listening() -> bool:
            assert program.poll() is None, program.stderr.read()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        eventually(is_listening)
        yield
        program.kill()
