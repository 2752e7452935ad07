"""`cluster recover`, `backup` and `export` on a Raft log with entries that cannot be applied."""

import base64
import errno
import itertools
import json
import random
import shutil

import pytest

import velocity
from support.cluster.clusters import Cluster
from support.cluster.raft_logs import UNKNOWN_CALL, append, calls_on, entry_of
from support.faults import fault
from support.waiting import DEADLINE
from velocity.py.api.methods import MERGE
from velocity.py.cluster.raft.log import DATA
from velocity.py.cluster.raft.members import CONFIGURATION
from velocity.py.cluster.raft.versions import VERSION
from velocity.py.cluster.recover import recover
from velocity.py.cluster.skipped import Skipping
from velocity.py.embedded import indexes
from velocity.py.tools.cli import main
from velocity.py.wire.values import encoded

COMMANDS = "recover", "backup", "export"


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("stopped"), 1, timeout=DEADLINE) as cluster:
        jobs = cluster.nodes["n1"].create_collection("jobs", consistency="strong")
        jobs.put("a", {"n": 0, "price": 1.5})
    return cluster.directory / "n1"


@pytest.fixture
def node(stopped, tmp_path):
    return shutil.copytree(stopped, tmp_path / "n1")


@pytest.fixture(scope="module")
def call(stopped):
    return calls_on(stopped, "jobs")


@pytest.fixture(scope="module")
def count(call):
    """A call that shows whether it was applied exactly once."""
    return call("update", "a", {"$inc": {"n": 1}})


def run(command, node, *flags):
    file = str(node.parent / "out.jsonl")
    words = {
        "recover": ["cluster", "recover", "--json"],
        "backup": ["backup", file, "--json"],
        "export": ["export", "-o", file],
    }
    return main([*words[command], "-d", str(node), *flags])


def counted(command, node):
    """Return the counter in the result of a command."""
    file = node.parent / "out.jsonl"
    if command == "export":
        return json.loads(file.read_text().splitlines()[-1])["fields"]["n"]
    if command == "backup":
        velocity.restore(file, node := node.parent / "restored")
    with velocity.open(node) as db:
        return db["jobs"]["a"]["n"]


def saved(node):
    lines = (node / "skipped.jsonl").read_text().splitlines()
    return [base64.b64decode(json.loads(line)["data"]) for line in lines]


@pytest.mark.parametrize(("command", "version"), list(zip(COMMANDS, [VERSION, 2, 1])))
def test_only_the_bad_calls_are_skipped(node, call, count, capsys, command, version):
    bad = [
        UNKNOWN_CALL,
        b"",
        count[:-3],
        encoded({"args": []}),
        encoded({"method": MERGE, "args": ["n1", 0, [[1]]]}),
        call("update", "a", {"$inc": {"price": 10**400}}),
        call("put", "b", {"tags": {"secret"}}),
    ]
    rejected = call("insert", "a", {})  # its caller has received the error
    calls = [each for one in bad for each in (count, one)]
    index = append(node, entry_of(*calls, rejected, count, version=version), entry_of(count))
    assert run(command, node) == 1
    printed, numbers = capsys.readouterr(), range(2, 2 * len(bad) + 1, 2)
    assert counted(command, node) == len(bad) + 2
    assert all(f"skipped call {n} of Raft log entry {index}" in printed.err for n in numbers)
    assert printed.err.count("skipped") == len(bad)
    assert "(put of 'b' in 'jobs')" in printed.err and "secret" not in printed.err
    if command != "export":
        rows = json.loads(printed.out)["skipped"]
        assert sorted((row["index"], row["call"]) for row in rows) == [(index, n) for n in numbers]
    if command == "recover":
        assert sorted(saved(node)) == sorted(bad)


@pytest.mark.parametrize("command", COMMANDS)
def test_malformed_entries_are_skipped(node, count, capsys, command):
    bad = [
        DATA,
        entry_of(count)[:-1],
        entry_of(count, version=99),
        entry_of(count, time=2**63 - 2),
        entry_of(number=2**64 - 1),
        CONFIGURATION + b"\xff",
        CONFIGURATION + encoded({}),
    ]
    first = append(node, *(each for one in bad for each in (one, entry_of(count))))
    assert run(command, node) == 1
    warnings = capsys.readouterr().err
    assert all(f"skipped Raft log entry {first + 2 * n}:" in warnings for n in range(len(bad)))
    assert counted(command, node) == len(bad)


@pytest.mark.parametrize("command", COMMANDS)
def test_entry_that_a_repair_has_lost_is_skipped(node, count, capsys, command):
    index = append(node, entry_of(count), entry_of(count), entry_of(count)) + 1
    with velocity.open(node / "journal") as journal:
        del journal["log"][f"e{index:016x}"]
    assert run(command, node) == 1
    assert f"skipped Raft log entry {index}: it is missing" in capsys.readouterr().err
    assert counted(command, node) == 2


def test_queue_calls_before_a_skipped_entry_are_applied(node):
    shutil.copytree(node / "replicated", node.parent / "early")
    with Cluster(node.parent, 1, timeout=DEADLINE) as cluster:
        queue = cluster.nodes["n1"].queue("mail")
        for number in range(3):
            queue.put(number, key="k")
        queue.claim().done()
    shutil.rmtree(node / "replicated")
    (node.parent / "early").rename(node / "replicated")
    append(node, entry_of(UNKNOWN_CALL))
    recover(str(node))
    assert saved(node) == [UNKNOWN_CALL]
    with Cluster(node.parent, 1, timeout=DEADLINE) as cluster:
        with cluster.nodes["n1"].queue("mail").claim() as job:
            assert job.body == 1


def test_backup_in_python_skips_no_call(node, count):
    index, file = append(node, entry_of(UNKNOWN_CALL, count)), node.parent / "out.jsonl"
    with velocity.open(node) as db:
        with pytest.raises(velocity.BackupError, match=f"call 1 of Raft log entry {index} "):
            db.backup(file)
    assert not file.exists()


@pytest.mark.parametrize("command", COMMANDS)
def test_operator_names_what_to_skip(node, count, capsys, command):
    index = append(node, entry_of(count, count, count), entry_of(count, count))
    assert run(command, node, f"--skip-entry={index}:2", f"--skip-entry={index + 1}") == 0
    assert capsys.readouterr().err.count("requested with --skip-entry") == 2
    assert counted(command, node) == 2


@pytest.mark.parametrize("error", [MemoryError(), RuntimeError("can't start new thread")])
@pytest.mark.parametrize("command", COMMANDS)
def test_lack_of_resources_skips_nothing(node, call, count, capsys, monkeypatch, command, error):
    index = append(node, entry_of(count, call("create_index", "n"), count))

    def fail(*args, **kwargs):
        raise error

    with monkeypatch.context() as patch:
        patch.setattr(indexes, "create", fail)
        assert run(command, node) == 2
    assert f"--skip-entry {index}:2" in capsys.readouterr().err
    assert run(command, node) == 0
    assert "skipped" not in capsys.readouterr().err and counted(command, node) == 2


@pytest.mark.slow
@pytest.mark.parametrize(("point", "error"), [("allocate", errno.ENOSPC), ("sync", errno.EIO)])
def test_disk_fault_at_any_point_skips_nothing_else(node, call, count, point, error):
    large, index = call("put", "large", {"data": bytes(6 << 20)}), call("create_index", "n")
    append(node, entry_of(count, UNKNOWN_CALL, large, index, count), entry_of(large, count))
    failures = 0
    for after in itertools.count():
        copy = shutil.copytree(node, node.parent / "copy")
        try:
            with fault(point, error, after):
                recover(str(copy))
        except velocity.StorageError:
            failures += 1
            recover(str(copy))
        with velocity.open(copy) as db:
            jobs = db["jobs"]
            assert (jobs["a"]["n"], jobs["large"].version, len(jobs.indexes)) == (3, 2, 1)
        assert saved(copy) == [UNKNOWN_CALL]
        shutil.rmtree(copy)
        if after > failures + 3:  # the engine tolerates some faults
            break
    assert failures


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_mutated_calls_do_not_affect_their_neighbours(node, call, count, seed):
    rng = random.Random(seed)
    valid = [
        call("put", "other", {"tags": ["x", 1.5, {"y": None}]}),
        call("update", "other", {"$push": {"tags": 1}}),
        call("create_index", "tags"),
        encoded({"method": MERGE, "args": ["n1", 5, [["logs", 9, [["id", 1, "n1"]]]]]}),
        encoded({"method": "_effects", "args": [0, [], [], b"\1\0\0\0x"]}),
    ]

    def mutated():
        data = bytearray(rng.choice(valid))
        data[rng.randrange(len(data))] = rng.randrange(256)
        return bytes(data)

    append(node, *(entry_of(count, mutated(), count) for _ in range(300)))
    skipped = []
    recover(str(node), Skipping(report=skipped.append))
    assert {each.call for each in skipped} == {2}
    with Cluster(node.parent, 1, timeout=DEADLINE) as cluster:
        cluster.nodes["n1"]["jobs"].put("after", {})
        assert cluster.nodes["n1"]["jobs"]["a"]["n"] == 600
