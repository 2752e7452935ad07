"""The completion scripts work in each shell."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from support.waiting import DEADLINE
from velocity.py.cli import main


@pytest.fixture
def script(capsys):
    def script(shell):
        assert main(["completion", shell]) == 0
        return capsys.readouterr().out

    return script


def completions(shell, script, text):
    return subprocess.run(
        [shell, "-c", script + text],
        stdout=subprocess.PIPE,
        text=True,
        check=True,
        timeout=DEADLINE,
    ).stdout.split()


def test_bash(script):
    for words, offered in {
        "st": ["status", "stats"],
        "find --so": ["--sort"],
        "find x": [],
        "cluster mem": ["members"],
        "queue rev": ["revive"],
        "queue dead emails --top": ["--topic"],
    }.items():
        line = f"velocity {words}"
        ask = f'COMP_WORDS=({line}); COMP_CWORD={len(line.split()) - 1}; _velocity; echo "${{COMPREPLY[@]}}"'
        assert completions("bash", script("bash"), ask) == offered


@pytest.mark.skipif(shutil.which("fish") is None, reason="needs fish")
def test_fish(script):
    assert completions("fish", script("fish"), 'complete -C "velocity find --so"')[0] == "--sort"
    assert "status" in completions("fish", script("fish"), 'complete -C "velocity st"')
    assert "members" in completions("fish", script("fish"), 'complete -C "velocity cluster mem"')


@pytest.mark.skipif(shutil.which("zsh") is None, reason="needs zsh")
def test_zsh(script):
    assert completions("zsh", script("zsh"), 'echo "$_comps[velocity]"')
