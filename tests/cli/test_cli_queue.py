"""velocity queue: its figures, its changes, and what it leaves untouched."""

import io
import json
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

import velocity
from support.access import GRANTS
from support.crash.files import state
from support.processes.terminal import run_on_terminal
from support.queues import HOUR, abandon, counted
from support.waiting import DEADLINE
from velocity.py.tools.cli import main
from velocity.py.tools.cli.data import queues

CONTROLS = "a\x1b[2J\x9b\x7f\u202e\t\n\r\aå"
COUNTS = {"delayed": 1, "ready": 2, "held": 1, "done": 1, "dead": 2}


def fill(queue):
    for id, topic in (("bounced", "welcome"), ("refused", "invoice")):
        queue.put({"to": id}, id=id, topic=topic)
        queue.claim().fail(f"{id} by the server")
    queue.put(None, id="sent", topic="welcome")
    queue.claim().done()
    queue.put(None, id="sending", topic="welcome")
    queue.claim(renew=False)
    queue.put(None, id="later", topic="welcome", delay=HOUR)
    for topic in ("welcome", "invoice"):
        queue.put(None, id=topic, topic=topic)


@pytest.fixture
def db(tmp_path, monkeypatch):
    monkeypatch.setenv("VELOCITY_DATA_DIR", str(tmp_path / "data"))
    with velocity.open(tmp_path / "data", share=True, storage_mode="persistent") as db:
        db.create_collection("empty")
        yield db


@pytest.fixture
def emails(db):
    emails = db.queue("emails", lease=HOUR, keep=None)
    fill(emails)
    return emails


@pytest.fixture
def run(capsys):
    """Return the exit code, the output and the errors of `velocity queue`."""

    def run(*arguments):
        try:
            code = main(["queue", *map(str, arguments)])
        except SystemExit as end:
            code = end.code
        return code, *capsys.readouterr()

    return run


@pytest.fixture
def records(run):
    def records(*arguments):
        code, out, err = run(*arguments, "--json")
        assert (code, err) == (0, "")
        return [json.loads(line) for line in out.splitlines()]

    return records


def test_without_an_action_it_lists_the_queues(db, emails, run, records):
    db.queue("reports")
    db.lock("not a queue").acquire(DEADLINE)
    before, (first, second), after = emails.oldest_age(), records(), emails.oldest_age()
    assert 0 < before <= first.pop("oldest_age") <= after
    assert first == {"name": "emails", **COUNTS}
    assert second == {"name": "reports", **dict.fromkeys(COUNTS, 0), "oldest_age": 0}
    line = r"emails\tdelayed=1\tready=2\theld=1\tdone=1\tdead=2\toldest_age=\d+\.\ds\nreports\t"
    assert re.match(line, run()[1])


def test_options_may_precede_the_action(emails, records, run, tmp_path):
    place = tmp_path / "data"
    for words in (
        ["-d", place, "--topic", "invoice", "dead", "emails"],
        [f"--data-dir={place}", "--json", "--top", "invoice", "dead", "emails"],
    ):
        assert [job["id"] for job in records(*words)] == ["refused"]
    assert records("--topic", "dead", "show", "emails")[0]["topic"] == "dead"
    assert "purge" in run("-d", place, "--help")[1]
    assert "--limit" in run("dead", "--help")[1]


def test_show_counts_by_topic(emails, records):
    shown = [(each["topic"], each["ready"], each["held"]) for each in records("show", "emails")]
    assert shown == [("invoice", 1, 0), ("welcome", 1, 1)]
    assert [each["dead"] for each in records("show", "emails", "--topic", "invoice")] == [1]


def test_dead_lists_the_jobs_with_their_errors(emails, records, run):
    assert [(job["id"], job["body"], job["error"]) for job in records("dead", "emails")] == [
        (id, {"to": id}, f"{id} by the server") for id in ("bounced", "refused")
    ]
    line = r"bounced\ttopic=welcome\tattempts=1\tdied=[\d-]+T[\d:]+Z\terror=bounced by the server\n"
    assert re.fullmatch(line, run("dead", "emails", "--limit", 1)[1])
    assert len(records("dead", "emails", "--limit", 10**30)) == 2


def test_a_job_whose_last_lease_expired_is_listed_and_revived(db, records):
    queue = db.queue("once", max_attempts=1)
    queue.put(b"\x00", id="a")
    abandon(queue)
    (job,) = records("dead", "once")
    assert (job["error"], job["body"]) == ("the lease expired", {"$bytes": "AA=="})
    assert records("revive", "once", "--all") == [{"revived": 1, "skipped": []}]
    assert counted(queue) == {"ready": 1}


def test_revive(emails, run):
    assert run("revive", "emails", "--all", "--topic", "invoice") == (0, "revived 1 job\n", "")
    assert (emails.get("refused").state, emails.get("bounced").state) == ("ready", "dead")
    code, out, err = run("revive", "emails", "sent", "bounced", "bounced", "none")
    assert (code, out, emails.get("bounced").state) == (1, "revived 1 job\n", "ready")
    assert err.splitlines() == [
        "velocity queue: job 'sent' is done, so it was not revived",
        "velocity queue: job 'none' does not exist, so it was not revived",
    ]


def test_cancel_leaves_held_jobs(emails, run):
    code, out, err = run("cancel", "emails", "later", "sending", "bounced", "--json")
    assert (code, json.loads(out)) == (1, {"cancelled": 2, "skipped": ["sending"]})
    assert "'sending' is held" in err
    assert counted(emails) == {"ready": 2, "held": 1, "done": 1, "dead": 1}


def test_a_pipe_gets_all_jobs(emails, records):
    ids = emails.put_many(range(1100), topic="many")
    assert [job["id"] for job in records("jobs", "emails", "--topic", "many")] == ids


def test_jobs_are_listed_in_pages(emails, records, run):
    ids = ["later", "welcome", "invoice", "sending", "sent", "bounced", "refused"]
    code, out, err = run("jobs", "emails", "--limit", 2)
    assert (code, [line.split("\t")[0] for line in out.splitlines()]) == (0, ids[:2])
    rest = records("jobs", "emails", *err.split()[-2:], "--limit", 10**30)
    assert [job["id"] for job in rest] == ids[2:]
    [job] = records("jobs", "emails", "--state", "dead", "--topic", "invoice")
    assert [job] == records("job", "emails", "refused") and job["body"] == {"to": "refused"}


def test_job_shows_the_worker_and_the_traceback(db, run):
    queue = db.queue("once", max_attempts=1)
    queue.put(0, id="a")
    with pytest.raises(ValueError, match="å"), queue.claim():
        raise ValueError(CONTROLS)
    out = run("job", "once", "a")[1]
    assert f":{os.getpid()}\n" in out and "\n    raise ValueError(CONTROLS)\n" in out
    assert "body: 0\n" in out and out.replace("\n", "").isprintable()
    assert run("job", "once", "b")[0] == 1


def test_cancel_by_state_and_while_running(emails, run):
    words = "cancel", "emails", "--yes", "--state"
    assert run(*words, "dead", "--topic", "invoice") == (0, "cancelled 1 job\n", "")
    assert run("revive", "emails", "--all")[1] == "revived 1 job\n"
    assert run(*words, "ready")[1] == "cancelled 3 jobs\n"
    assert run("cancel", "emails", "--running", "sending")[0] == 0
    assert emails.get("sending").cancelled
    assert counted(emails) == {"delayed": 1, "held": 1, "done": 1}


def test_pause_and_resume(emails, records, run):
    assert run("pause", "emails", "--topic=welcome", "--topic=new")[1] == "paused 2 topics\n"
    assert [t["topic"] for t in records("show", "emails") if "paused" in t] == ["new", "welcome"]
    assert "topic 'new' of queue 'emails' is paused" in run()[2]
    assert [job.id for job in emails.claim_many(2)] == ["invoice"]
    assert records("pause", "emails") == [{"paused": True}] and records()[0]["paused"]
    assert run("resume", "emails")[1] == "resumed queue 'emails'\n"
    assert emails.paused_topics() == ["new", "welcome"] and not emails.paused()
    assert run("resume", "emails", "--topic=welcome")[1] == "resumed 1 topic\n"
    assert emails.claim().id == "welcome"


def test_schedules_and_settings(emails, records, run):
    emails.configure(max_attempts=7)
    emails.schedule("digest", 1, cron="0 7 29 2 *", timezone="Europe/Oslo", overlap=False)
    assert records("schedules", "emails")[0]["overlap"] is False
    assert run("schedules", "emails")[1].endswith("\toverlap=false\n")
    assert records("settings", "emails") == [{"max_attempts": 7}]
    assert run("settings", "emails")[1] == "max_attempts\tvalue=7\n"
    assert re.match(r"digest\t.*Oslo\tdue=\d+-02-29T06:00:00Z", run("schedules", "emails")[1])
    assert len(records("show", "emails")) == 2


@pytest.mark.slow
def test_show_measures_the_throughput(db, records):
    queue = db.queue("q", lease=HOUR)
    with ThreadPoolExecutor(1) as pool:
        shown = pool.submit(records, "show", "q", "--measure", 2)
        while not wait([shown], 0.01).done:
            queue.put(1)
            queue.claim().done()
    [topic] = shown.result(DEADLINE)
    assert topic["completed"] > 0 == topic["failed"]


def test_purge(emails, run):
    assert run("purge", "emails", "--topic", "invoice", "--yes") == (0, "purged 1 job\n", "")
    assert run("purge", "emails", "--yes")[1] == "purged 2 jobs\n"
    assert counted(emails) == {"held": 1, "done": 1, "dead": 2}


@pytest.mark.slow
@pytest.mark.parametrize(("answer", "code", "ready"), [("n", 2, 2), ("y", 0, 0)])
def test_purge_asks_on_a_terminal(answer, code, ready, emails):
    command = [sys.executable, "-m", "velocity", "queue", "purge", "emails"]
    status, text = run_on_terminal(command, answer=f"{answer}\n".encode())
    assert "remove 3 delayed or ready jobs from 'emails'? [y/N]" in text
    assert (status, emails.counts()["ready"]) == (code, ready)


INVALID = {
    "purge emails": "Pass --yes to confirm",
    "purge emails --yes --topic=": "topic must be a string of 1 to 255 bytes",
    "revive emails": "either the ids of dead jobs or --all",
    "revive emails bounced --all": "either the ids of dead jobs or --all",
    "revive emails bounced --topic welcome": "--topic requires --all",
    "revive emails --all --topic=": "topic must be a string of 1 to 255 bytes",
    "cancel emails": "required: id",
    "cancel emails later \udcff": "id",
    "cancel emails later --state dead": "exactly one of these",
    "cancel emails later --topic welcome": "--topic requires --state",
    "cancel emails --state dead": "cancel 2 dead jobs of 'emails'? Pass --yes",
    "jobs emails --after x": "must be the cursor of a job",
    "pause emails --topic=": "topic must be a string",
    "show emails --measure 0": "--measure must be from 1",
    "dead emails --limit 0": "--limit must be at least 1",
    "daed emails": "unknown action 'daed'. Did you mean 'dead'?",
    "--jsn": "Did you mean '--json'?",
}


@pytest.mark.parametrize("line", INVALID, ids=ascii)
def test_invalid_input_changes_nothing(line, emails, run):
    code, out, err = run(*line.split())
    assert (code, out, err.count("\n")) == (2, "", 1) and INVALID[line] in err
    assert emails.counts() == COUNTS


@pytest.mark.parametrize("line", ["show", "dead", "revive --all", "cancel a", "purge --yes"])
def test_no_action_creates_a_queue(line, db, emails, run):
    action, *rest = line.split()
    for name, hint in (("email", "Did you mean 'emails'?"), ("empty", "to list the queues")):
        code, _, err = run(action, name, *rest)
        assert code == 1 and f"queue {name!r} does not exist" in err and hint in err
    assert (db.list_queues(), db.list_collections()) == (["emails"], ["emails", "empty"])


def test_inspection_writes_no_file(db, emails, records, tmp_path):
    db.close()
    before = state(tmp_path / "data")
    assert records() and records("show", "emails") and records("dead", "emails")
    assert state(tmp_path / "data") == before


def test_an_unreadable_queue_does_not_hide_the_others(db, emails, run):
    db.queue("broken").jobs.put("x", {"state": "ready", "topic": "t"})
    code, out, err = run()
    assert code == 1 and out.startswith("emails\t")
    assert "cannot read 'broken': a document in the queue is not a valid job" in err
    code, _, err = run("show", "broken")
    assert (code, err.count("\n")) == (2, 1) and "not a valid job" in err


@pytest.mark.parametrize("output", ["pipe", "terminal", "json"])
def test_control_characters_are_escaped(output, db, run, monkeypatch):
    monkeypatch.setattr(queues, "on_terminal", lambda: output == "terminal")
    monkeypatch.setenv("COLUMNS", "300")
    queue = db.queue("q", lease=HOUR)
    queue.put(CONTROLS, id=CONTROLS, topic=CONTROLS)
    queue.claim().fail(CONTROLS)
    flags = ["--json"] if output == "json" else []
    for words in (["show", "q"], ["cancel", "q", f"{CONTROLS}2"], ["jobs", "q"], ["dead", "q"]):
        _, out, err = run(*words, *flags)
        assert "å" in out + err and re.sub("[\t\n]", "", out + err).isprintable()
        assert out.count("\n") == (3 if output == "terminal" and words[0] != "cancel" else 1)
    if output == "json":
        assert {json.loads(out)[name] for name in ("id", "topic", "body", "error")} == {CONTROLS}


def test_tables_on_a_terminal(db, run, monkeypatch):
    monkeypatch.setattr(queues, "on_terminal", lambda: True)
    monkeypatch.setenv("COLUMNS", "80")
    assert run()[1] == "no queues\n"
    emails = db.queue("emails", lease=HOUR, keep=None)
    assert (run("show", "emails")[1], run("dead", "emails")[1]) == ("no jobs\n", "no dead jobs\n")
    fill(emails)
    header, _, row = run()[1].splitlines()
    assert header.split() == ["queue", *COUNTS, "oldest", "age"]
    assert row.split()[:6] == ["emails", "1", "2", "1", "1", "2"]


def test_in_the_shell(emails, monkeypatch, capsys, tmp_path):
    monkeypatch.delenv("VELOCITY_DATA_DIR")
    monkeypatch.setattr(sys, "stdin", io.StringIO("queue\nqueue revive emails bounced\n"))
    assert main(["shell", "-d", str(tmp_path / "data")]) == 0
    assert re.fullmatch("emails\t.*\nrevived 1 job\n", capsys.readouterr().out)


def test_a_read_only_role_inspects_its_queues(run, records, monkeypatch):
    with velocity.open(access=GRANTS) as db, velocity.serve(db, "127.0.0.1:0") as server:
        fill(jobs := db.queue("jobs", lease=HOUR, keep=None))
        db.queue("secrets")
        monkeypatch.setenv("VELOCITY_TOKEN", "read-only jobs")
        connect = "--connect", server.addresses[0], "--timeout", DEADLINE
        assert [each["name"] for each in records(*connect)] == ["jobs"]
        assert len(records(*connect, "show", "jobs")) == len(records("dead", "jobs", *connect)) == 2
        assert run("purge", "jobs", "--yes", *connect)[0] == 2
        assert jobs.counts() == COUNTS
