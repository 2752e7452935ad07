"""The peak memory of the commands that stream a database does not grow with it."""

import sys
from contextlib import ExitStack

import pytest

import velocity
from support.capped import check_constant, peak_of, two_sources
from support.cluster.clusters import Cluster
from support.waiting import DEADLINE

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")]


@pytest.fixture(scope="module", params=[(50_000, 300), (150, 150_000)], ids=["small", "large"])
def sources(request, tmp_path_factory):
    """Even the smaller one fills a log segment, which is the largest buffer of a directory."""
    return two_sources(tmp_path_factory.mktemp("from"), *request.param)


def test_between_directories(sources, tmp_path):
    check_constant(peak_of("copy", each, tmp_path / each.name) for each in sources)


def test_from_a_directory_in_use_to_a_server_and_on(sources):
    def peaks(path):
        with ExitStack() as stack:
            owner, *others = (
                stack.enter_context(velocity.open(each)) for each in (path, ":memory:", ":memory:")
            )
            owner["items"].put("unflushed", {})
            one, other = (
                stack.enter_context(velocity.serve(db, "127.0.0.1:0")).addresses[0] for db in others
            )
            return peak_of("copy", path, one), peak_of("copy", one, other)

    for pair in zip(*map(peaks, sources)):
        check_constant(pair)


def test_to_a_cluster_and_on(tmp_path):
    def peaks(path):
        (root := tmp_path / f"cluster-{path.name}").mkdir()
        with Cluster(root, timeout=DEADLINE) as cluster, velocity.open() as last:
            node = cluster.addresses["n1"]
            there = peak_of("copy", path, node, "--consistency", "strong")
            with velocity.serve(last, "127.0.0.1:0") as server:
                return there, peak_of("copy", node, *server.addresses)

    for pair in zip(*map(peaks, two_sources(tmp_path, 10_000, 200))):
        check_constant(pair)


@pytest.mark.parametrize("command", ["export", "backup"])
def test_other_commands(sources, command, tmp_path):
    def peak(path):
        file = tmp_path / f"{path.name}.jsonl"
        output = ["-o", file] if command == "export" else [file]
        return peak_of(command, "-d", path, *output)

    check_constant(map(peak, sources))
