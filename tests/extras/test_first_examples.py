"""The first example of each extra in the manual works with that extra alone.

VELOCITY_TEST_EXTRAS is the path of the wheel. Only the addresses in the examples are replaced.
"""

import os
import re
import runpy
import shlex
import tempfile
from functools import partial
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

import pytest

import velocity
from support.colonyos.postgres import Database, server_with_site
from support.installation import Installation
from support.manual import ROOT, blocks_of, read_page
from support.processes.terminal import dialogue
from support.waiting import DEADLINE

pytestmark = pytest.mark.slow

EXTRAS = sorted(runpy.run_path(str(ROOT / ".ci/check_dependencies.py"))["RUNTIME_EXTRAS"])
DATAFRAMES = "docs/guides/dataframes.md"
MONITORING = "docs/operations/monitoring.md"


def first_block(page, text):
    found = [block for block in blocks_of(read_page(page)) if text in block.source]
    assert found, f"{page} has no example with {text!r}"
    return found[0]


def first_command(page, program="velocity"):
    line = re.search(f"(?m)^{program} .*", first_block(page, f"{program} ").source)[0]
    return shlex.split(line, comments=True)


def some_blocks(page, texts, installed):
    installed.run_blocks(page, [first_block(page, text) for text in texts])


def until_first_output(page, installed):
    blocks = blocks_of(read_page(page))
    last = next(index for index, block in enumerate(blocks) if block.output)
    installed.run_blocks(page, blocks[: last + 1])


def get(server, path):
    """Request a path at the URL that a server prints."""
    printed = ""
    while not (url := re.search(r"http://127\.0\.0\.1:\d+", printed)):
        line = server.stdout.readline()
        assert line, printed
        printed += line
    with build_opener(ProxyHandler({})).open(url[0] + path, timeout=DEADLINE) as response:
        return response.read().decode()


def celery(installed):
    """The page's blocks use no broker, unlike the program that it refers to."""
    page = "docs/integrations/celery.md"
    until_first_output(page, installed)
    program = re.search(r"examples/\w+\.py", read_page(page))[0]
    assert "285" in installed.run(["python", str(ROOT / program)]).splitlines()


def cli(installed):
    session = first_block("docs/reference/shell.md", "velocity>").source
    with velocity.open("shop") as db:
        db.create_collection("users").put("ada", {"name": "Ada", "age": 36, "city": "Oslo"})
    command = session.splitlines()[0].removeprefix("$ ").split()
    with dialogue(command, installed.variables) as shell:
        for prompt, line in re.findall(r"(?m)^ *(velocity>|\.\.\.) (.*)", session):
            shell.until(re.escape(prompt))
            shell.type(f"{line}\r")
        shell.until("ada +Ada +36 +Oslo")


def colonyos(installed):
    with installed.started([*first_command("docs/colonyos/index.md"), "--port=0"]) as server:
        get(server, "/health")


def files(installed):
    """The example reads BSON. Each other format has a library of its own."""
    import bson

    Path("dump/shop").mkdir(parents=True)
    Path("dump/shop/users.bson").write_bytes(bson.encode({"_id": "ada", "age": 36}))
    loop = first_block("docs/getting-started/from-mongodb.md", "velocity import")
    assert "1 document imported" in installed.run(["sh", "-c", loop.source])
    for suffix in "xlsx", "parquet", "arrow", "yaml", "msgpack", "jsonl.zst":
        installed.run(f"velocity export -d shop users --id-field key -o a.{suffix}".split())
        installed.run(f"velocity import -d {suffix} -c users --id-field key a.{suffix}".split())
        with velocity.open(suffix) as db:
            assert db["users"]["ada"]["age"] == 36


def metrics(installed):
    command = [re.sub(r":\d+$", ":0", word) for word in first_command(MONITORING, "velocity serve")]
    with installed.started(command) as server:
        assert "velocity_documents" in get(server, "/metrics")
    some_blocks(MONITORING, ["velocity.open(", "db.metrics("], installed)


def mongodb(installed):
    """`make` would use the source tree, so this runs the module of its recipe."""
    _, target = first_command("docs/operations/sharding.md", "make")
    module = re.search(rf"(?m)^{target}:.*\n.* -m (\S+)", read_page("Makefile"))[1]
    Path("examples").symlink_to(ROOT / "examples")
    assert "The results are equal" in installed.run(["python", "-m", module, "--orders=100"])


def postgres(installed):
    command = first_command("docs/colonyos/moving.md")
    with server_with_site() as maintenance:
        maintenance.execute("CREATE DATABASE site")
        url = Database(maintenance.sockets, "site").url()
        installed.run([url if "://" in word else word for word in command])


def tls(installed):
    installed.run(first_command("docs/operations/security.md"))
    assert "BEGIN CERTIFICATE" in Path("certs/n1.pem").read_text()


EXAMPLES = {
    "apscheduler": partial(until_first_output, "docs/integrations/apscheduler.md"),
    "arrow": partial(some_blocks, DATAFRAMES, ["velocity.open(", ".to_arrow("]),
    "celery": celery,
    "cli": cli,
    "cluster": partial(until_first_output, "docs/operations/clustering.md"),
    "colonyos": colonyos,
    "django": partial(until_first_output, "docs/integrations/django.md"),
    "files": files,
    "huey": partial(until_first_output, "docs/integrations/huey.md"),
    "metrics": metrics,
    "mongodb": mongodb,
    "numpy": partial(some_blocks, DATAFRAMES, ["velocity.open(", ".column("]),
    "pandas": partial(until_first_output, DATAFRAMES),
    "postgres": postgres,
    "search": partial(until_first_output, "docs/guides/full-text-search.md"),
    "tls": tls,
    "tracing": partial(some_blocks, MONITORING, ["tracing=True"]),
}


@pytest.mark.parametrize("extra", EXTRAS)
def test_the_example_needs_no_other_extra(extra, tmp_path, monkeypatch):
    assert extra in EXAMPLES, f"add an example of {extra!r} to the manual and to EXAMPLES"
    monkeypatch.chdir(tmp_path)
    # Not in tmp_path, whose memory file system may forbid programs.
    with tempfile.TemporaryDirectory() as directory:
        EXAMPLES[extra](Installation(Path(directory), os.environ["VELOCITY_TEST_EXTRAS"], extra))
