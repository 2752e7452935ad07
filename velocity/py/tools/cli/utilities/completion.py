"""The completion command: generates completion scripts for bash, zsh and fish with shtab."""

import argparse
import shlex
from typing import Any

from velocity.py.tools.cli.common.arguments import Parser, one_of
from velocity.py.tools.cli.common.options import add_command

SHELLS = ("bash", "fish", "zsh")
# shtab's script cannot be sourced, and requires compinit. This one can also be a file in $fpath.
_ZSH = """\
#compdef velocity
(( $+functions[compdef] )) || {{ autoload -Uz compinit && compinit; }}
eval {script}
compdef _shtab_velocity velocity
[[ $funcstack[1] != _velocity ]] || _shtab_velocity "$@"\
"""
_PATHS = ("file", "source", "target", "directory", "output", "place")


def add_commands(commands: Any, program: Parser) -> None:
    parser = add_command(
        commands,
        "completion",
        lambda options: run_completion(options, program),
        "print a completion script for bash, zsh or fish",
        [
            "completion bash > ~/.local/share/bash-completion/completions/velocity",
            "completion zsh > ~/.velocity.zsh",
            "completion fish > ~/.config/fish/completions/velocity.fish",
        ],
        "For zsh, source the file in ~/.zshrc.",
    )
    parser.add_argument("shell", help="shell to generate the script for", **one_of(SHELLS))


def run_completion(options: argparse.Namespace, program: Parser) -> int:
    import shtab

    _annotate(program, shtab.FILE)
    script = shtab.complete(program, options.shell)
    print(_ZSH.format(script=shlex.quote(script)) if options.shell == "zsh" else script)
    return 0


def _annotate(parser: Parser, files: object) -> None:
    """Change a parser so that shtab completes paths."""
    parser.description = parser.summary
    for action in parser.arguments:
        if action.choices is parser.commands:
            action.help = action.dest  # the program's help hides them, to list them in groups
        elif action.metavar in ("FILE", "DIR") or action.dest in _PATHS:
            vars(action)["complete"] = files
        elif not (action.option_strings or action.choices):
            vars(action)["complete"] = {"zsh": "()"}  # or zsh lists an option without inserting it
    for command in parser.commands.values():
        _annotate(command, files)
