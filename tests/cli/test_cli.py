"""The commands: their output, the data that they store, exit codes and one-line errors."""

import errno
import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import velocity
from support.processes.children import spawn
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually, read_some
from velocity.py.tools.cli import main
from velocity.py.tools.cli.program import make_parser
from velocity.py.tools.transfer import exporting

ROOT = Path(velocity.__file__).parents[1]
DOCS = Path(__file__).parents[2] / "docs"  # next to the tests, even with an installed wheel
COMMANDS = sorted(make_parser().commands)


@pytest.fixture
def run(tmp_path, capsys, monkeypatch):
    """Run a command on the test's data directory. Return (exit code, stdout, stderr)."""
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))

    def run(*arguments):
        try:
            code = main([str(argument) for argument in arguments])
        except SystemExit as end:
            code = end.code
        captured = capsys.readouterr()
        return code, captured.out, captured.err

    return run


@pytest.fixture
def filled(run):
    for number in range(3):
        assert run("put", "users", f"u{number}", json.dumps({"n": number}))[0] == 0
    return run


def test_data_dir_expands_tilde(run, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    assert run("put", "users", "a", "{}", "--data-dir=~/new")[0] == 0
    assert run("get", "users", "a", "--data-dir=~/new")[0] == 0


def test_put_get_delete(run):
    assert run("put", "users", "a", '{"name": "Jo", "raw": {"$bytes": "AAE="}}') == (0, "1\n", "")
    assert run("put", "users", "a", '{"name": "Jo"}')[1] == "2\n"
    code, out, _ = run("get", "users", "a")
    assert (code, json.loads(out)) == (0, {"name": "Jo"})
    meta = json.loads(run("get", "users", "a", "--meta")[1])
    assert (meta["id"], meta["version"], meta["fields"]) == ("a", 2, {"name": "Jo"})
    assert run("delete", "users", "a") == (0, "", "")
    code, out, err = run("get", "users", "a")
    assert (code, out) == (1, "")
    assert err == "velocity get: document 'a' not found in collection 'users'\n"
    assert run("delete", "users", "a")[0] == 1
    assert run("get", "nobody", "a")[0] == 1


def test_put_from_standard_input_and_with_ttl(run, monkeypatch, tmp_path):
    source = tmp_path / "in.json"
    source.write_text('{"a": 1}', encoding="utf-8")
    with source.open(encoding="utf-8") as file:
        monkeypatch.setattr(sys, "stdin", file)
        assert run("put", "users", "a", "-", "--ttl", "1000")[0] == 0
    assert "expires" in json.loads(run("get", "users", "a", "--meta")[1])


def test_scan(filled):
    def ids(*options):
        lines = filled("scan", "users", *options)[1].splitlines()
        return [json.loads(line)["id"] for line in lines]

    assert ids() == ["u0", "u1", "u2"]
    assert ids("--reverse", "--limit", "2") == ["u2", "u1"]
    assert ids("--start", "u1", "--end", "u2") == ["u1"]
    assert ids("--prefix", "x") == []


def test_export_and_import(filled, tmp_path):
    assert filled("put", "jobs", "j", '{"at": {"$time": "2024-01-01T00:00:00+00:00"}}')[0] == 0
    assert filled("put", "jobs", "k", "{}", "--ttl", "5000")[0] == 0
    assert filled("export", "-o", tmp_path / "all")[0] == 0
    copy = tmp_path / "copy"
    code, out, _ = filled("import", tmp_path / "all", "-d", copy)
    assert (code, out) == (0, "5 documents imported\n")
    with velocity.open(copy) as db, velocity.open(tmp_path / "data") as original:
        assert db.list_collections() == ["jobs", "users"]
        for name in ("jobs", "users"):
            assert [d.to_dict() for d in db[name].scan()] == [
                d.to_dict() for d in original[name].scan()
            ]
        assert abs((db["jobs"]["k"].expires - original["jobs"]["k"].expires).total_seconds()) < 1
    filled("export", "jobs", "-o", tmp_path / "jobs")
    lines = (tmp_path / "jobs").read_text(encoding="utf-8").splitlines()
    assert [json.loads(line)["id"] for line in lines] == ["j", "k"]


@pytest.mark.parametrize("before", [None, "precious"])
def test_failed_export_leaves_the_output_path_unchanged(before, filled, tmp_path, monkeypatch):
    out = tmp_path / "out" / "all"
    out.parent.mkdir()
    if before:
        out.write_text(before)
    line, lines = exporting._line, iter(range(2))

    def failing(document):
        if next(lines):
            raise velocity.StorageError(errno.EIO, "a read failed")
        return line(document)

    monkeypatch.setattr(exporting, "_line", failing)
    code, _, err = filled("export", "-o", out)
    assert (code, err) == (1, "velocity export: a read failed\n")
    assert [(path.name, path.read_text()) for path in out.parent.iterdir()] == (
        [("all", before)] if before else []
    )


def test_export_preserves_symlink_and_file_mode(filled, tmp_path):
    (tmp_path / "file").touch(mode=0o600)
    (tmp_path / "link").symlink_to("file")
    assert filled("export", "-o", tmp_path / "link")[0] == 0
    assert (tmp_path / "link").is_symlink()
    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o600
    assert (tmp_path / "file").read_text().count("\n") == 3
    message = f"velocity export: {tmp_path}/absent/all: No such file or directory\n"
    assert filled("export", "-o", tmp_path / "absent" / "all")[::2] == (2, message)


def test_export_and_import_as_msgpack(filled, tmp_path):
    filled("put", "users", "b", '{"raw": {"$bytes": "AAE="}, "f": {"$float": "inf"}}')
    assert filled("export", "-o", tmp_path / "all", "--format", "msgpack")[0] == 0
    arguments = ("import", tmp_path / "all", "-d", tmp_path / "copy", "--format", "msgpack")
    assert filled(*arguments)[:2] == (0, "4 documents imported\n")
    with velocity.open(tmp_path / "copy") as db:
        assert db["users"]["b"].fields == {"raw": b"\x00\x01", "f": float("inf")}
    (tmp_path / "bad").write_bytes(b"\xc1")
    code, _, err = filled("import", tmp_path / "bad", "--format", "msgpack")
    assert code == 2
    assert "line 1: invalid msgpack" in err


def test_import_of_plain_lines(run, tmp_path):
    source = tmp_path / "lines"
    source.write_text('{"name": "a", "n": 1}\n\n{"name": "b", "n": 2}\n', encoding="utf-8")
    assert run("import", source, "-c", "users", "--id-field", "name")[0] == 0
    assert json.loads(run("get", "users", "b")[1]) == {"name": "b", "n": 2}
    assert run("import", source, "-c", "logs", "--auto-id")[1] == "2 documents imported\n"
    assert len(run("scan", "logs")[1].splitlines()) == 2


BAD_LINES = {
    "not JSON": ("{", "line 2: invalid JSON"),
    "not an object": ("5", "line 2: a document must be an object, got int"),
    "no collection": ('{"id": "a", "fields": {}}', "line 2: the record has no collection"),
    "no id": ('{"collection": "c", "fields": {}}', "line 2: no id field given. Use --id-field"),
    "no fields": ('{"collection": "c", "id": "a"}', "line 2"),
    "bad value": (
        '{"collection": "c", "id": "a", "fields": {"x": {"$time": 5}}}',
        r"line 2: invalid \$time value 5",
    ),
    "bad expiry": ('{"collection": "c", "id": "a", "fields": {}, "expires": "soon"}', "expires"),
}


@pytest.mark.parametrize("name", BAD_LINES)
def test_import_stops_at_a_bad_line(name, run, tmp_path):
    line, message = BAD_LINES[name]
    source = tmp_path / "lines"
    source.write_text(f'{{"collection": "c", "id": "g", "fields": {{}}}}\n{line}\n')
    code, out, err = run("import", source)
    assert (code, out) == (2, "")
    assert re.search(message, err)
    assert len(err.splitlines()) == 1


def test_import_skips_expired_documents(run, tmp_path):
    source = tmp_path / "lines"
    line = {"collection": "c", "id": "a", "fields": {}, "expires": "2001-01-01T00:00:00Z"}
    source.write_text(json.dumps(line))
    assert run("import", source)[:2] == (0, "0 documents imported\n")


def test_status_stats_compact_and_verify(filled):
    code, out, _ = filled("status")
    assert code == 0
    assert out.startswith("ok\n")
    assert "documents: 3" in out
    assert json.loads(filled("stats", "--json")[1])["documents"] == 3
    assert re.search(r"^documents +3$", filled("stats")[1], re.MULTILINE)
    assert filled("compact")[1].endswith("reclaimed\n")
    code, out, _ = filled("verify")
    assert code == 0
    assert re.match(r"ok: \d+ records read", out)


def test_corrupt_database_is_reported_with_repair_advice(filled, tmp_path):
    segments = {path: path.read_bytes() for path in (tmp_path / "data").glob("*.seg")}
    [segment] = [path for path, data in segments.items() if b"u1" in data]
    data = bytearray(segments[segment])
    data[data.index(b"u1") + 3] ^= 0xFF
    segment.write_bytes(data)
    code, out, err = filled("verify")
    assert code == 1
    assert segment.name in out
    assert "problems found" in out
    code, _, err = filled("get", "users", "u1")
    assert code == 1 and f"velocity repair {tmp_path / 'data'} NEW" in err


def test_locked_database_allows_reads_and_rejects_writes(filled, tmp_path):
    holder = spawn("hold", str(tmp_path / "data"), "persistent")
    holder.read_ack()
    try:
        code, out, _ = filled("status")
        assert code == 0
        assert out.startswith("in use") and str(holder.pid) in out.splitlines()[0]
        assert filled("get", "users", "u1")[0] == 0
        code, _, err = filled("put", "users", "u1", "{}")
        assert code == 2
        assert str(holder.pid) in err and "`velocity serve`" in err and "read_only" not in err
    finally:
        holder.kill()


def test_options_are_accepted_in_any_position(filled):
    for arguments in (
        ["users", "--limit", "1", '{"n": 1}'],
        ["--lim", "1", "users", '{"n": 1}'],
        ["users", '{"n": 1}'],
    ):
        assert filled("find", *arguments, "--json") == filled(
            "find", "--json", "--sort", "-n", *arguments
        )
    assert filled("put", "--ttl", "60", "users", "--", "-a", "{}")[0] == 0
    assert filled("put", "users", "-5", "{}")[0] == filled("get", "users", "--", "-a")[0] == 0


BAD_INPUT = {
    "no command": ([], "required"),
    "unknown command": (["srve"], "srve"),
    "no such directory": (["get", "-d", "nowhere", "c", "x"], "nowhere: database not found"),
    "verify without a database": (["verify", "-d", "nowhere"], "database not found"),
    "not JSON": (["put", "c", "x", "{"], "invalid JSON"),
    "not an object": (["put", "c", "x", "[]"], "JSON object"),
    "not an id": (["put", "c", "", "{}"], "id"),
    "bad ttl": (["put", "c", "x", "{}", "--ttl", "-1"], "ttl"),
    "no value": (["scan", "c", "--limit", "--json"], "--limit: expected one argument"),
    "non-loopback address": (
        ["serve", "-d", "d", "--listen", "0.0.0.0:1"],
        "requires TLS. Pass --tls-ca, --tls-cert and --tls-key, or --insecure",
    ),
    "bad mode": (["stats", "--storage-mode", "memory-only"], "memory-only"),
    "no such file": (["import", "nowhere.jsonl"], "nowhere.jsonl: No such file"),
    "two kinds of ids": (["import", "--auto-id", "--id-field", "x"], "together"),
    "no collection": (["import", "--auto-id"], "--collection"),
    "too few": (["bench", "--documents", "0"], "--documents must be at least 1, got 0"),
    "the directory without -d": (
        ["status", "data"],
        "velocity status: unexpected argument 'data'. Did you mean -d data?",
    ),
    "unknown option": (
        ["get", "c", "x", "--all"],
        "velocity get: unknown option '--all' (see velocity get",
    ),
    "no database needed": (
        ["-d", "data", "bench"],
        "velocity bench: this command takes no data directory",
    ),
    "empty data directory": (["stats", "-d", ""], "velocity stats: no data directory given"),
    "Python for JSON": (["put", "c", "x", "{'a': 1}"], """Example: '{"n": 1}'"""),
    "duplicate field": (["put", "c", "x", '{"a": 1, "a": 2}'], "duplicate field 'a'"),
    "no workers": (["demo", "--workers", "0"], "--workers must be at least 1, got 0"),
    "no trace": (["demo", "--trace", "nowhere.swf"], "nowhere.swf"),
}


@pytest.mark.parametrize("name", BAD_INPUT)
def test_bad_input(name, run, tmp_path, monkeypatch):
    arguments, message = BAD_INPUT[name]
    monkeypatch.chdir(tmp_path)
    code, out, err = run(*arguments)
    assert (code, out) == (2, "")
    assert len(err.splitlines()) == 1
    assert message in err
    assert not (tmp_path / "nowhere").exists()


def test_data_dir_may_precede_the_command(filled, tmp_path):
    assert filled("-d", tmp_path / "other", "put", "users", "a", "{}")[:2] == (0, "1\n")
    assert filled("-d", tmp_path / "other", "get", "users", "a")[:2] == (0, "{}\n")
    assert filled("get", "users", "a")[0] == 1


@pytest.mark.parametrize("command", [["get", "user", "u1"], ["scan", "user"], ["export", "user"]])
def test_missing_collection_exits_with_1(command, filled):
    code, _, err = filled(*command)
    assert (code, err) == (
        1,
        f"velocity {command[0]}: collection 'user' does not exist. Did you mean 'users'?\n",
    )


def test_put_reads_utf8_from_stdin(run, monkeypatch, tmp_path):
    def put(encoding):
        (tmp_path / "in").write_bytes('{"name": "Åse"}\r\n'.encode(encoding))
        with (tmp_path / "in").open() as file:
            monkeypatch.setattr(sys, "stdin", file)
            return run("put", "users", "a", "-")

    assert put("utf-8-sig")[0] == 0
    assert json.loads(run("get", "users", "a")[1]) == {"name": "Åse"}
    code, _, err = put("utf-16")
    assert code == 2 and "must be UTF-8" in err


@pytest.mark.parametrize("command", ["bench", "demo"])
def test_terminated_command_removes_its_temporary_directory(command, tmp_path):
    arguments = [sys.executable, "-m", "velocity", command]
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with Program(
        arguments, cwd=ROOT, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        eventually(lambda: list(tmp_path.glob(f"velocity-{command}-*/MANIFEST")))
        process.terminate()
        assert process.stderr.read() == b""
    assert process.returncode == 143
    assert list(tmp_path.iterdir()) == []


def test_missing_data_dir_is_an_error(run, monkeypatch):
    monkeypatch.delenv("VELOCITY_DATA_DIR")
    code, _, err = run("stats")
    assert code == 2
    assert "--data-dir" in err


def test_bench(run):
    code, out, _ = run("bench", "--documents", "200")
    assert code == 0
    assert "compare-and-swap" in out


def test_bench_with_config_file_and_baseline(run, tmp_path):
    (tmp_path / "node.toml").write_text('storage_mode = "persistent"\nflush_interval = 1\n')
    arguments = [
        "bench",
        "--documents",
        "100",
        "--config",
        tmp_path / "node.toml",
        "--document",
        '{"text": "x"}',
    ]
    assert run(*arguments, "--dir", tmp_path, "--save", tmp_path / "before")[0] == 0
    code, out, _ = run(*arguments, "--against", tmp_path / "before")
    assert code == 0 and out.count("×") == out.count("\n") == 6
    assert json.loads(run(*arguments, "--against", tmp_path / "before", "--json")[1])[
        "against"
    ].keys() >= {"put", "get"}
    assert not list(tmp_path.glob("velocity-bench-*"))
    code, _, err = run("bench", "--against", tmp_path / "node.toml")
    assert (code, err.count("\n")) == (2, 1) and "not a results file" in err


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_has_help_and_is_in_the_docs(command, run):
    code, out, _ = run(command, "--help")
    assert code == 0
    page = (DOCS / "reference" / "cli.md").read_text(encoding="utf-8")
    assert f"| `{command}" in page
    row = next(line for line in page.splitlines() if line.startswith(f"| `{command}"))
    for option in re.findall(r"^  (?:-\w[\w ]*, )?(--[\w-]+)", out, re.MULTILINE):
        if option not in ("--help", "--data-dir", "--storage-mode", "--ttl"):
            known = option in row or option in page or option.replace("--output", "-o") in page
            assert known, option


@pytest.mark.slow
def test_runs_as_a_module(tmp_path):
    def call(*arguments):
        command = [sys.executable, "-m", "velocity", *arguments]
        return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)

    directory = str(tmp_path / "data")
    assert call("put", "-d", directory, "c", "x", '{"a": 1}').stdout == "1\n"
    assert call("get", "-d", directory, "c", "y").returncode == 1
    done = call("nonsense")
    assert done.returncode == 2
    assert len(done.stderr.splitlines()) == 1
    assert call("--version").stdout.strip() == f"velocity {velocity.__version__}"


def test_closed_pipe_exits_quietly(filled, tmp_path):
    with velocity.open(tmp_path / "data") as db:
        db["users"].put_many((f"w{n}", {"text": "x" * 1000}) for n in range(500))
    command = [sys.executable, "-m", "velocity", "scan", "-d", str(tmp_path / "data"), "users"]
    ours, theirs = os.pipe()
    with Program(command, cwd=ROOT, stdout=theirs, stderr=subprocess.PIPE) as process:
        os.close(theirs)
        assert read_some(ours)
        os.close(ours)
        assert process.stderr.read() == b""
    assert process.returncode == 0


@pytest.mark.slow
def test_full_closed_and_ascii_streams(filled, tmp_path):
    def call(redirection, *arguments, encoding="utf-8"):
        command = [sys.executable, "-m", "velocity", *arguments, "-d", str(tmp_path / "data")]
        shell = ["/bin/sh", "-c", 'exec "$@" ' + redirection, "sh"]
        return subprocess.run(
            shell + command,
            cwd=ROOT,
            capture_output=True,
            text=True,
            env=os.environ | {"PYTHONIOENCODING": encoding},
            timeout=DEADLINE,
        )

    for stdout, message in ((">&-", "standard output is closed"), (">/dev/full", "No space left")):
        if stdout == ">/dev/full" and not os.path.exists("/dev/full"):
            continue
        for command in (["scan", "users"], ["stats"], ["export"], ["get", "users", "u1"]):
            done = call(stdout, *command)
            assert done.returncode in (1, 2), command
            assert message in done.stderr
            assert len(done.stderr.splitlines()) == 1, done.stderr
    assert call("", "put", "users", "x", '{"name": "Åse"}').returncode == 0
    done = call(">/dev/null", "get", "users", "x", encoding="ascii")
    message = "velocity get: cannot encode '\\xc5' in the output encoding ascii. Set PYTHONIOENCODING=utf-8\n"
    assert (done.returncode, done.stderr) == (2, message)
    done = call("<&-", "put", "users", "x", "-")
    assert (done.returncode, done.stderr) == (2, "velocity put: standard input is closed\n")
    done = call("<&-", "import")
    assert (done.returncode, done.stderr) == (2, "velocity import: standard input is closed\n")
    done = call("2>&-", "export", "users")
    assert (done.returncode, done.stdout.count("\n")) == (0, 4)
    done = call("2>&-", "get", "users", "absent")
    assert (done.returncode, done.stdout) == (1, "")


def test_import_reports_the_line_that_cannot_be_stored(run, tmp_path):
    lines = [{"id": f"d{n}", "fields": {"n": n if n != 1500 else 2**70}} for n in range(3000)]
    (tmp_path / "lines").write_text("\n".join(map(json.dumps, lines)))
    code, out, err = run("import", "-c", "c", tmp_path / "lines")
    assert (code, out) == (2, "") and "line 1501:" in err and "(0 documents imported)" in err
    assert run("get", "c", "d1499")[0] != 0


def test_import_keeps_the_first_line_of_an_id(run, tmp_path):
    lines = [
        {"id": "k", "fields": {"v": 1}},
        {"id": "k", "fields": {"v": 2}, "expires": "2099-01-01T00:00:00Z"},
        {"id": "k", "fields": {"v": 3}},
    ]
    (tmp_path / "lines").write_text("\n".join(map(json.dumps, lines)))
    assert run("import", "-c", "c", tmp_path / "lines", "--on-error", "skip")[0] == 1
    assert json.loads(run("get", "c", "k")[1]) == {"v": 1}


@pytest.mark.slow
def test_import_detects_truncated_msgpack(run, tmp_path):
    for n in range(9):
        run("put", "c", f"d{n}", json.dumps({"n": n, "text": "x" * 30}))
    assert run("export", "--format", "msgpack", "-o", tmp_path / "out")[0] == 0
    complete = (tmp_path / "out").read_bytes()
    for missing in range(1, len(complete) // 9):  # also between two values of the last document
        (tmp_path / "cut").write_bytes(complete[:-missing])
        copy = tmp_path / f"copy{missing}"
        code, out, err = run("import", "--format", "msgpack", tmp_path / "cut", "-d", copy)
        assert (code, out) == (2, ""), missing
        assert "line 9: invalid msgpack: the file ends inside" in err
        assert "(0 documents imported)" in err and not copy.exists()


def test_import_stores_documents_before_corruption(filled, tmp_path):
    assert filled("export", "--format", "msgpack", "-o", tmp_path / "out")[0] == 0
    with (tmp_path / "out").open("ab") as file:
        file.write(b"\xc1")
    copy = tmp_path / "copy"
    code, _, err = filled(
        "import", "--format", "msgpack", tmp_path / "out", "-d", copy, "--on-error", "skip"
    )
    assert code == 1 and "line 4: invalid msgpack" in err
    with velocity.open(copy) as db:
        assert len(db["users"]) == 3
