"""The shell: its syntax, tab completion and the interactive prompt."""

import io
import json
import signal
import subprocess
import sys
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import velocity
from support.processes.programs import Program
from support.processes.terminal import dialogue
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.cli.program import make_parser
from velocity.py.tools.cli.utilities.shell_completion import Completions
from velocity.py.tools.cli.utilities.shell_history import HISTORY_MAX, HistoryFile
from velocity.py.tools.cli.utilities.shell_words import split, statements
from velocity.py.tools.formats.errors import InputError

PROMPT = "velocity>"
TIMING = r"\([\d.]+ (µs|ms|s|min \d+ s)\)"
WITHOUT_EXTRA = (
    "import sys; sys.modules.update(json5=None, prompt_toolkit=None);"
    "from velocity.py.tools.cli import main; sys.exit(main())"
)


@pytest.fixture
def data(tmp_path, monkeypatch):
    monkeypatch.delenv("VELOCITY_DATA_DIR", raising=False)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with velocity.open(tmp_path / "data", storage_mode="persistent") as db:
        db.create_collection("users").put("a b", {"n": 1, "home": {"city": "Oslo"}, "\x1b[2J": 0})
        db["users"].create_index("rank")
        db.create_collection("unused items")
        db.queue("emails")
    return str(tmp_path / "data")


@pytest.fixture
def piped(data, monkeypatch, capsys):
    def piped(commands, *arguments):
        monkeypatch.setattr(sys, "stdin", io.StringIO(commands))
        return main(["shell", *(arguments or [data])]), *capsys.readouterr()

    return piped


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("  find users  ", ["find", "users"]),
        (
            'find users {"a": {"$gt": 1}} --sort -a',
            ["find", "users", '{"a": {"$gt": 1}}', "--sort", "-a"],
        ),
        ('query u [{"$count": "n} ]"}]', ["query", "u", '[{"$count": "n} ]"}]']),
        ("get users 'a b'", ["get", "users", "a b"]),
        ('put users x\'y {"t": "it\'s"}', ["put", "users", "x'y", '{"t": "it\'s"}']),
        ("{city: 'Oslo', $or: [1,],} --json", ['{"city": "Oslo", "$or": [1]}', "--json"]),
        ("{a: '}\\'', // it's {\n b: 'http://x' /* ] */}", ['{"a": "}\'", "b": "http://x"}']),
        ("{n: 1234567890123456789, f: 1.0}", ['{"n": 1234567890123456789, "f": 1.0}']),
        ("[19.90, +.50, -5., 5.e1,]", ["[19.90, 0.50, -5.0, 5.0e1]"]),
        ("", []),
    ],
)
def test_split_into_words(line, words):
    assert split(line) == words


@pytest.mark.parametrize(
    "line",
    ["{a: b}", "{a: 1, a: 2}", "{a: 1e999}", "{a: 007}", "{a: 1]", "get u 'a", '["', "[" * 100_000],
    ids=range(8),
)
def test_split_rejects_malformed_lines(line):
    with pytest.raises(InputError):
        split(line)


@settings(max_examples=40)
@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
        max_leaves=6,
    )
)
@pytest.mark.slow
def test_json_keeps_its_meaning_inside_relaxed_json_on_several_lines(value):
    text = json.dumps(value, indent=1)
    first, second = statements(f"put {{key: {text},}}\ncount".split("\n"))
    assert (split(first), second) == (["put", json.dumps({"key": value})], "count")


def test_commands_from_stdin(piped):
    commands = 'put users c {"n": 3}\nnonsense\nshell\ncount users {"n": 3}\nget users c\nfind none\nexit\ncount users\n'
    code, out, err = piped(commands)
    assert (code, out.split()) == (1, ["1", "1", "{", '"n":', "3", "}"])
    assert err.splitlines()[0] == "unknown command 'nonsense'. Type 'help' to list the commands"
    assert "collection 'none' does not exist" in err.splitlines()[-1]


def test_an_unclosed_string_ends_with_its_line_and_an_unclosed_value_is_reported(piped):
    code, out, err = piped('put users c {"n": "x}\ncount users\nput users c {\n')
    assert (code, out, err.count("invalid JSON")) == (2, "1\n", 2)


def test_the_database_can_be_an_address(piped, capsys):
    with velocity.open() as db, velocity.serve(db, "127.0.0.1:0") as server:
        commands = "put c a {n: 1}\nupdate c a {$inc: {n: 1}}\nindex create c n\nindex drop c n_1\n"
        assert piped(commands, *server.addresses, f"--timeout={DEADLINE}") == (0, "1\n2\nn_1\n", "")
        assert (db["c"]["a"]["n"], db["c"].indexes) == (2, [])
    with pytest.raises(SystemExit):
        main(["-d", "one", "shell", "another"])
    assert "either as an argument or with -d" in capsys.readouterr().err


def test_verify_works_in_a_shell_with_a_storage_mode(piped, data):
    code, _, err = piped("verify", data, "--storage-mode", "hybrid")
    assert (code, err) == (0, "")


def test_help_of_an_action(piped):
    assert piped("help index create")[1].startswith("usage: velocity index create")


@pytest.mark.slow
def test_sigterm_ends_the_shell_and_not_only_its_command(data):
    command = [sys.executable, "-m", "velocity", "shell", data]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with Program(command, text=True, **pipes) as shell:
        print("watch users\ndelete users 'a b'", file=shell.stdin, flush=True)
        assert shell.stderr.readline().startswith("watching")
        shell.terminate()
        assert shell.wait(DEADLINE) == 128 + signal.SIGTERM
    assert main(["get", "-d", data, "users", "a b"]) == 0


@pytest.mark.parametrize(
    ("typed", "completed"),
    [
        ("co", ["collections ", "compact ", "count "]),
        ("help fi", ["help find "]),
        ("find ", ["find emails ", "find users ", "find 'unused items' "]),
        ("find --limit 3 us", ["find --limit 3 users "]),
        ("find users --so", ["find users --sort "]),
        ("find users --sort n,-home.", ["find users --sort n,-home.city"]),
        ("find users {", [f"find users {{{k}: " for k in ("home", '"home.city"', "n", "rank")]),
        ("find users {n: 1,\n 'home.", ["find users {n: 1,\n 'home.city': "]),
        ("find users {n: {$gt", ["find users {n: {$gt: ", "find users {n: {$gte: "]),
        ("find users {n: h", []),
        ("find users {n: 1}", []),
        ("find users {n: {$in: [1, h", []),
        ("find missing {", []),
        ("get users a", ["get users 'a b' "]),
        ("update users --filter {} {$un", ["update users --filter {} {$unset: "]),
        ('aggregate users [{$sortByCount: "$ra', ['aggregate users [{$sortByCount: "$rank"']),
        ("index drop users ", ["index drop users rank_1 "]),
        ("queue rev", ["queue revive "]),
        ("queue dead ", ["queue dead emails "]),
        ("queue dead emails --li", ["queue dead emails --limit "]),
        ("nonsense ", []),
    ],
)
def test_completions(typed, completed, data):
    names = "aggregate collections compact count find get index queue update".split()
    commands = {name: parser for name, parser in make_parser().commands.items() if name in names}
    completions = Completions(commands, ["help"], partial(velocity.open, data, read_only=True))
    choices = completions.at_end_of(typed)
    lines = [typed[: len(typed) - choice.typed] + choice.text for choice in choices]
    assert sorted(lines) == sorted(completed)


def test_the_history_is_private_and_bounded(data, tmp_path):
    history = HistoryFile()
    commands = [f"put c {n} {{\n\tn: 1}}" for n in range(2 * HISTORY_MAX + 1)]
    for command in commands:
        history.store_string(command)
    path = tmp_path / "state" / "velocity" / "history"
    assert list(HistoryFile().load_history_strings()) == commands[: -HISTORY_MAX - 1 : -1]
    assert (path.read_text().count("put"), path.stat().st_mode & 0o777) == (HISTORY_MAX, 0o600)


def test_the_prompt(data, tmp_path):
    def enter(keys):
        shell.until(PROMPT)
        shell.type(keys)
        return shell.until(TIMING)

    (tmp_path / "state" / "velocity").mkdir(parents=True)
    (tmp_path / "state" / "velocity" / "history").write_text("collections\n")
    with dialogue([sys.executable, "-m", "velocity", "shell", data]) as shell:
        assert "unused items" in enter("\x1b[A\r")  # Up
        assert "\n1\n" in enter("coun\tuse\t{home.\x7f\x7f\x7f\x7f\x7f'home.\t\r'Oslo',}\r")
        pasted = "put users b {\nn: 2}\ncount users"
        assert "\n1\n" in enter(f"drop users --yes\x03\x1b[200~{pasted}\x1b[201~\r")  # Ctrl-C
        assert "\n2\n" in shell.until(TIMING)
        shell.until(PROMPT)
        shell.type("\x04")
        assert shell.process.wait(DEADLINE) == 0
    newest = list(HistoryFile().load_history_strings())[:2]
    assert newest == [pasted, "count users {'home.city': \n'Oslo',}"]


def test_only_the_shell_requires_the_extra(data):
    command = [sys.executable, "-c", WITHOUT_EXTRA]
    with dialogue([*command, "shell", data]) as shell:
        shell.until(r"velocitydb\[cli\]")
        assert shell.process.wait(DEADLINE) == 2
    with dialogue([*command, "find", "-d", data, "users", "--fields", "n"]) as find:
        find.until("a b  1")
        assert find.process.wait(DEADLINE) == 0


def test_the_prompt_stays_on_the_terminal_when_the_output_is_redirected(data, tmp_path):
    command = [sys.executable, "-m", "velocity", "shell", data]
    with dialogue(["sh", "-c", 'exec "$@" > "$0"', tmp_path / "out", *command]) as shell:
        shell.until(PROMPT)
        shell.type("count users\r")
        shell.until(TIMING)
        shell.until(PROMPT)
        shell.type("exit\r")
        assert shell.process.wait(DEADLINE) == 0
    assert (tmp_path / "out").read_text().splitlines()[1:] == ["1"]
