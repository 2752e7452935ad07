"""A headless Chromium, controlled through a pipe with the DevTools protocol."""

from __future__ import annotations

import json
import os
import shutil
import subprocess

from support.processes.programs import Program
from support.waiting import DEADLINE, attempts, read_some

CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")
QUIET = (
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update", "--remote-debugging-pipe",
)  # fmt: skip
ROOT = ["--no-sandbox"] if os.geteuid() == 0 else []
CODES = {"Tab": 9, "Enter": 13}


class Browser:
    """One window."""

    def __init__(self, directory):
        reads, self._to = os.pipe()
        self._from, writes = os.pipe()
        command = [
            "bash",
            "-c",
            f'exec "$@" 3<&{reads} 4>&{writes}',
            "bash",
            CHROMIUM,
            *QUIET,
            *ROOT,
            f"--user-data-dir={directory}",
        ]
        self._process = Program(command, pass_fds=(reads, writes), stderr=subprocess.DEVNULL)
        os.close(reads)
        os.close(writes)
        self._unread = b""
        self._number, self._window = 0, {}
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._window = {
            "sessionId": self.call("Target.attachToTarget", targetId=target, flatten=True)[
                "sessionId"
            ]
        }

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self._process.kill()
        self._process.wait(DEADLINE)
        os.close(self._from)
        os.close(self._to)

    def call(self, method, **params):
        self._number += 1
        asked = {"id": self._number, "method": method, "params": params, **self._window}
        os.write(self._to, json.dumps(asked).encode() + b"\0")
        for _ in attempts(lambda: f"Chromium has not answered {method}"):
            answer = self._next_message()
            if answer.get("id") == self._number:
                return answer["result"]

    def _next_message(self):
        while b"\0" not in self._unread:
            more = read_some(self._from)
            assert more, "Chromium has exited"
            self._unread += more
        message, _, self._unread = self._unread.partition(b"\0")
        return json.loads(message)

    def ask(self, script):
        """Evaluate an expression in the page and return its value."""
        asked = {"expression": script, "awaitPromise": True, "returnByValue": True}
        return self.call("Runtime.evaluate", **asked)["result"].get("value")

    def until(self, script):
        for _ in attempts(lambda: f"still false: {script}"):
            if found := self.ask(script):
                return found

    def press(self, key):
        about = {"key": key, "code": key, "windowsVirtualKeyCode": CODES[key]}
        text = {"text": "\r"} if key == "Enter" else {}
        self.call("Input.dispatchKeyEvent", type="keyDown", **about, **text)
        self.call("Input.dispatchKeyEvent", type="keyUp", **about)

    def type(self, text):
        self.call("Input.insertText", text=text)

    def show(self, width, height, colors="light"):
        self.call(
            "Emulation.setDeviceMetricsOverride",
            width=width,
            height=height,
            deviceScaleFactor=1,
            mobile=width < 500,
        )
        self.call(
            "Emulation.setEmulatedMedia",
            features=[{"name": "prefers-color-scheme", "value": colors}],
        )
