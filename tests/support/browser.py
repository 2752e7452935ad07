"""A headless Chromium, controlled through a pipe with the DevTools protocol."""

import json
import os
import shutil
import subprocess
import time
from urllib.parse import urljoin

from support.console import TOKEN
from support.processes.programs import Program
from support.waiting import DEADLINE, attempts, read_some

CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")
QUIET = (
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update", "--remote-debugging-pipe",
)  # fmt: skip
ROOT = ["--no-sandbox"] if os.geteuid() == 0 else []
CODES = {
    "Tab": 9, "Enter": 13, "Escape": 27, "End": 35, "Home": 36, "ArrowLeft": 37, "ArrowUp": 38,
    "ArrowRight": 39, "ArrowDown": 40,
}  # fmt: skip


class Browser:
    """One window. `problems` collects its uncaught exceptions and policy violations."""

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
        self._unread, self.problems = b"", []
        self._number, self._window = 0, {}
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._window = {
            "sessionId": self.call("Target.attachToTarget", targetId=target, flatten=True)[
                "sessionId"
            ]
        }
        self.call("Runtime.enable")
        self.call("Log.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)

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
                return answer.get("result", {})  # an error if the page is being replaced
            entry = answer.get("params", {}).get("entry", {})
            if (
                answer.get("method") == "Runtime.exceptionThrown"
                or entry.get("source") == "security"
            ):
                self.problems.append(answer["params"])

    def open(self, url, token=TOKEN):
        """Load a page afresh, even if only its fragment differs, in a tab that has this token."""
        if token and url.startswith("http"):
            self._load(urljoin(url, "/icon.svg"))
            self.ask(f"sessionStorage.setItem('token', {json.dumps(token)})")
        self._load("about:blank")
        self._load(url)

    def _load(self, url):
        self.ask("window.isOld = true")
        self.call("Page.navigate", url=url)
        self.until("!window.isOld && document.readyState === 'complete'")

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
        return self.call("Runtime.evaluate", **asked).get("result", {}).get("value")

    def until(self, script):
        for _ in attempts(lambda: f"still false: {script}\n{self.ask('document.body.innerText')}"):
            if found := self.ask(script):
                return found
            time.sleep(0.01)

    def texts(self, selector):
        """Return the text of each visible element that matches."""
        found = f"[...document.querySelectorAll({json.dumps(selector)})]"
        return self.ask(f"{found}.filter((e) => e.checkVisibility()).map((e) => e.textContent)")

    def until_text(self, selector, text):
        """Wait until a visible element that matches contains the text."""
        self.until(
            f"[...document.querySelectorAll({json.dumps(selector)})]"
            f".some((e) => e.checkVisibility() && e.textContent.includes({json.dumps(text)}))"
        )

    def tab_to(self, text):
        """Press Tab until the focus is on the element with this id, label or start of its text."""
        names = "((e) => [e.id, e.ariaLabel, e !== document.body && e.textContent])"
        for _ in attempts(lambda: f"Tab does not reach {text}"):
            self.press("Tab")
            if any(n and n.startswith(text) for n in self.ask(f"{names}(document.activeElement)")):
                return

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
