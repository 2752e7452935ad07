"""The completion scripts work in each shell."""

import os
import shutil
import subprocess

import pytest

from support.processes.terminal import dialogue
from support.waiting import DEADLINE
from velocity.py.tools.cli import main

COMPLETED = {
    "statu": "status",
    "find --so": "--sort",
    "cluster mem": "members",
    "queue dead emails --top": "--topic",
    "index create users n --un": "--unique",
    "completion fi": "fish",
    "import peo": "people.csv",
    "put --token-file peo": "people.csv",
    "stats --storage-mode hy": "hybrid",
}


@pytest.fixture
def script(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "people.csv").touch()

    def script(shell, name="script"):
        if shutil.which(shell) is None:
            pytest.skip(f"needs {shell}")
        assert main(["completion", shell]) == 0
        (tmp_path / name).write_text(capsys.readouterr().out)

    return script


def check(command, setup):
    """Type each line into an interactive shell, press Tab, and run it."""
    setup = f"PS1=; velocity() {{ printf '<%s>\\n' \"${{@: -1}}\"; }}; {setup}; echo set''up\r"
    with dialogue(command, env=os.environ | {"INPUTRC": os.devnull}) as shell:
        shell.type(setup)
        shell.until("setup")
        for typed, word in COMPLETED.items():
            shell.type(f"velocity {typed}\t\r")
            assert shell.until(r"<[\w.-]+>").endswith(f"<{word or typed.split()[-1]}>")


def test_bash(script):
    script("bash")
    check(["bash", "--norc"], "source ./script")


@pytest.mark.slow
@pytest.mark.parametrize(
    "setup",
    ["source ./_velocity", "fpath=($PWD $fpath); autoload -U compinit; compinit -u"],
    ids=["sourced", "in fpath"],
)
def test_zsh(script, setup):
    script("zsh", "_velocity")
    check(["zsh", "-f"], setup)


@pytest.mark.slow
def test_fish(script):
    script("fish")
    lines = "".join(f'echo (complete -C "velocity {typed}");' for typed in COMPLETED)
    command = ["fish", "--no-config", "-c", f"source script; {lines}"]
    output = subprocess.check_output(command, text=True, timeout=DEADLINE)
    assert [line.split("\t")[0] or None for line in output.splitlines()] == [*COMPLETED.values()]
