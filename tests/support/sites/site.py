"""Site: the processes of one application, and the disruptions that a run applies to them."""

import contextlib
import os
import random
import signal
import socket
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from functools import partial
from http.client import HTTPConnection, HTTPException
from pathlib import Path

import psutil

from support.cluster.deployment import environment_for
from support.processes.children import worker_in
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

APPS = "support.sites.apps"
# The command of a task worker, its output once it is ready, and the signal that lets it finish.
WORKERS = {
    "celery": (
        f"celery -A {APPS}.celery worker -c 1 -l info -n {{name}}",
        " ready.",
        signal.SIGTERM,
    ),
    "django": (f"{APPS}.django velocity_worker", " started", signal.SIGTERM),
    "huey": (f"huey.bin.huey_consumer {APPS}.huey.huey -w 2", "consumer started", signal.SIGINT),
    "apscheduler": None,
}
DEPLOYMENTS = ("shared", "served")
WEBS = {"web0": "-w 1", "web1": "-w 2 --max-requests 100 --max-requests-jitter 50"}
LONG_LIVED = ("server", "web0", "worker0")


class Service:
    """A program in a process group of its own, with a log file for each start."""

    def __init__(
        self, site: Site, name: str, command: str, ready: str, stop=signal.SIGTERM
    ) -> None:
        self._site, self.name, self._ready, self._stop = site, name, ready, stop
        self._command = [sys.executable, "-m", *command.format(name=name).split()]
        self._starts, self._home = 0, site.directory / f"{name}.run"  # for a control socket
        self._home.mkdir()

    def start(self) -> None:
        self._starts += 1
        self.log = self._site.directory / f"{self.name}.{self._starts}.log"
        with self.log.open("w") as output:
            self.program = Program(
                self._command,
                cwd=self._site.directory,
                env=self._site.environment | {"XDG_RUNTIME_DIR": str(self._home)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self._site.programs.append(self.program)
        eventually(lambda: self.has_exited() or self._ready in self.log.read_text(), every=0.2)

    def has_exited(self) -> bool:
        return self.program.poll() is not None

    def restart(self) -> None:
        """The replacement of a task worker overlaps it, as those of gunicorn's workers do."""
        old = self.program
        if self.name in WEBS:
            old.send_signal(signal.SIGHUP)
            return
        if self.name != "server":
            self.start()
        old.send_signal(self._stop)
        old.wait(DEADLINE)
        if self.name == "server":
            self.start()

    def kill(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.program.pid, signal.SIGKILL)
        self.program.wait(DEADLINE)
        self.start()

    def children(self) -> list[psutil.Process]:
        return descendants(psutil.Process(self.program.pid))

    def kill_child(self, rng: random.Random) -> None:
        if children := self.children():
            kill(rng.choice(children))
        else:
            self.kill()


def descendants(process: psutil.Process) -> list[psutil.Process]:
    """Include the delegates, which are detached from their workers."""
    found = process.children(recursive=True)
    family = {process.pid, *(each.pid for each in found)}
    return found + [
        each
        for each in psutil.process_iter(["cmdline"])
        if each.pid not in family and worker_in(" ".join(each.info["cmdline"] or ())) in family
    ]


def kill(process: psutil.Process) -> None:
    with contextlib.suppress(psutil.NoSuchProcess):
        process.kill()


class Site:
    def __init__(self, framework: str, deployment: str, directory: Path) -> None:
        directory.mkdir()
        self.framework, self.directory, self._is_shared = (
            framework,
            directory,
            deployment == "shared",
        )
        location = f"{directory}/data?" if self._is_shared else f"?socket={directory}/server&"
        self.environment = environment_for(sys.executable) | {
            "SITE_DIRECTORY": str(directory),
            "SITE_URL": f"velocity://{location}timeout=60",
            "MALLOC_ARENA_MAX": "1",
            "PYTHONUNBUFFERED": "1",
        }
        self.programs: list[Program] = []
        self._seen: set[psutil.Process] = set()
        self.services = []
        if not self._is_shared:
            command = "velocity serve -d data --listen unix:server"
            self.services.append(Service(self, "server", command, "ready "))
        for name, options in WEBS.items():
            command = f"gunicorn {options} -t {DEADLINE} -b unix:{name} {APPS}.{framework}"
            self.services.append(Service(self, name, command, "Booting worker"))
        if worker := WORKERS[framework]:
            self.services += [Service(self, name, *worker) for name in ("worker0", "worker1")]

    def close(self) -> None:
        processes = self.processes()
        for program in self.programs:
            if program.poll() is None:
                os.killpg(program.pid, signal.SIGKILL)
                program.wait(DEADLINE)
        for process in processes:
            kill(process)

    def processes(self) -> list[psutil.Process]:
        """Return the services and their descendants, including those that have outlived them."""
        for program in self.programs:
            if program.returncode is None:
                with contextlib.suppress(psutil.NoSuchProcess):
                    process = psutil.Process(program.pid)
                    self._seen |= {process, *descendants(process)}
        self._seen = {process for process in self._seen if process.is_running()}
        return list(self._seen)

    def request(self, web: str, path: object) -> str | None:
        """Return the reply, or None after any failure."""
        with contextlib.closing(HTTPConnection("site", timeout=DEADLINE)) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(DEADLINE)
            with contextlib.suppress(OSError, HTTPException):
                connection.sock.connect(str(self.directory / web))
                connection.request("POST", f"/{path}")
                with connection.getresponse() as response:
                    return response.read().decode() if response.status == 200 else None
        return None

    def journal(self, name: str) -> Counter[int]:
        path = self.directory / name
        return Counter(map(int, path.read_text().split("\n")[:-1] if path.exists() else []))

    def disruptions(self, rng: random.Random, spare: bool) -> list[tuple[str, Callable[[], None]]]:
        """Return each one with its name, in random order. `spare` omits the long-lived services."""
        found = [("kill owner", self._kill_owner)] * 2 if self._is_shared and not spare else []
        for each in self.services:
            if not (spare and each.name in LONG_LIVED):
                found += [(f"restart {each.name}", each.restart)] * 2
                found.append((f"kill {each.name}", each.kill))
                found.append((f"kill a process of {each.name}", partial(each.kill_child, rng)))
        return rng.sample(found, len(found))

    def _kill_owner(self) -> None:
        owner = eventually(lambda: self.request("web0", "owner"), every=0.5)
        for service in self.services:
            if str(service.program.pid) == owner:
                service.kill()
            for child in service.children():
                if str(child.pid) == owner:
                    kill(child)
