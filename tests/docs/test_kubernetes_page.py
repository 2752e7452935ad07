"""The containers in docs/operations/kubernetes.md have valid command lines."""

import re

from support.manual import read_page
from velocity.py.tools.cli.program import make_parser

CONTAINER = re.compile(r"command: \[velocity, (.*)\]\n +args:\n((?: +- --.*\n)+)")


def test_only_the_job_can_create_a_cluster():
    init, serve = (
        make_parser().parse_args([*command.split(", "), *re.findall(r"--\S+", args)])
        for command, args in CONTAINER.findall(read_page("docs/operations/kubernetes.md"))
    )
    assert init.data_dir == serve.data_dir
    assert serve.join and not serve.peer
