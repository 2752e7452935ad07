"""The job queues in the web console."""

import json
import subprocess
import sys

import pytest

import velocity
from support.access import GRANTS
from support.console import attached, console, fetch, post, request
from support.queues import HOUR, abandon, counted
from support.waiting import DEADLINE
from velocity.py.tools.console.queues import actions, jobs, views


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.fixture
def queue(db):
    return db.queue("jobs", lease=HOUR, max_attempts=1)


@pytest.fixture
def url(db):
    with console(db, may_write=True) as page:
        yield page.url


def dead_jobs(queue, count, **options):
    queue.put_many(range(count), **options)
    return [job.id for job in queue.claim_many(count) if job.fail()]


def pages(url, path, name, **parameters):
    after = ""
    while after is not None:
        page = fetch(url, path, queue="jobs", after=after, **parameters)
        yield from page[name]
        after = page["next"]


def fill(db):
    queue = db.queue("jobs", lease=HOUR)
    queue.put_many(range(3))
    queue.claim().fail()
    db.queue("broken").jobs.put("x", {"state": "ready"})


def test_the_endpoint_lists_the_queues_that_a_role_may_read():
    with velocity.open(access=GRANTS) as db, console(db) as page:
        db.create_collection("reports")
        assert fetch(page.url, "queues", "read-only") == []
        fill(db)
        broken, jobs = fetch(page.url, "queues", "read-only")
        assert broken == {"name": "broken", "error": "a document in the queue is not a valid job"}
        assert jobs.pop("oldest_age") > 0
        assert jobs == {"name": "jobs", "delayed": 0, "ready": 2, "held": 0, "done": 0, "dead": 1}
        assert [each["name"] for each in fetch(page.url, "queues", "reporter")] == ["jobs"]
        for path in ("queue", "queue/jobs", "queue/job", "queue/history", "queue/schedules"):
            assert request(page.url, path, "reporter", queue="broken")[0] == 403
            assert request(page.url, path, "admin", queue="reports")[0] == 404
        assert request(page.url, "queue/jobs", "admin", queue="broken")[0] == 400


def test_dead_jobs_are_paged_newest_first(queue, url):
    for topic, priority in (("a", 0), ("b", 1), ("b", 0)):
        dead_jobs(queue, 3, topic=topic, priority=priority)
    queue.put("abandoned")
    abandon(queue)
    listed = pages(url, "queue/jobs", "jobs", state="dead", limit=2)
    expected = [(job.id, str(job.body)) for job in reversed(queue.list("dead"))]
    assert [(job["id"], job["body"]) for job in listed] == expected and len(expected) == 10


def test_topics_are_paged_with_the_paused_ones(queue, url, monkeypatch):
    monkeypatch.setattr(views, "TOPICS_MAX", 2)
    for topic in "abde":
        queue.put(1, topic=topic)
    queue.pause("c")
    found = [(t["topic"], t["ready"], t["paused"]) for t in pages(url, "queue", "topics")]
    assert found == [(topic, topic != "c", topic == "c") for topic in "abcde"]


def test_large_bodies_are_not_all_read(queue, url):
    ids = queue.put_many(["x" * (3 << 20)] * 3)
    assert [len(job["body"]) for job in pages(url, "queue/jobs", "jobs")] == [201, 201, 0]
    assert len(fetch(url, "queue/job", queue="jobs", id=ids[2])["body"]) == views.TEXT_MAX + 1


@pytest.mark.parametrize(
    "body",
    [
        "x" * 10**5,
        bytes(10**5),
        [[]] * 10**5,
        {"k" * 5000: 1},
        dict.fromkeys(map(str, range(9999))),
    ],
    ids=["string", "bytes", "array", "key", "object"],
)
def test_the_preview_of_a_large_body_is_short_and_valid(queue, url, body):
    queue.put(body)
    (job,) = pages(url, "queue/jobs", "jobs")
    preview = job["previews"]["body"]
    assert len(preview) <= 3 * views.LINE_JSON
    assert "…" in str(json.loads(preview))


def test_a_body_that_only_resembles_a_task_has_no_name(queue, url):
    envelopes = ["{", "[" * 100_000, "9" * 5000, "[]", '{"headers": {"task": 1}}', b"\x80\x04."]
    queue.put_many([each, ""] for each in [*envelopes, json.dumps({"headers": {"task": "\ud800"}})])
    assert [job["task"] for job in pages(url, "queue/jobs", "jobs")] == [""] * 6 + ["\ud800"]


@pytest.mark.slow
@pytest.mark.parametrize("serializer", ["json", "pickle"])
def test_celery_tasks_have_their_names(serializer, tmp_path):
    pytest.importorskip("celery")
    program = f"""if True:
        import celery
        app = celery.Celery(broker="velocity://{tmp_path}/data")
        app.conf.broker_transport = "velocity.celery:Transport"
        app.send_task("shop.charge", (7,), {{"card": "x"}}, serializer={serializer!r})
    """
    subprocess.run([sys.executable, "-c", program], check=True, timeout=DEADLINE)
    with attached(tmp_path / "data") as url:
        [name] = [each["name"] for each in fetch(url, "queues") if each["ready"]]
        [job] = fetch(url, "queue/jobs", queue=name)["jobs"]
        assert (job["task"], job["arguments"]) == ("shop.charge", "(7,) {'card': 'x'}")


@pytest.mark.parametrize("text", ["KeyError: 7", "KeyError", "KeyError: 7\nDETAIL: more"])
def test_a_failed_django_task_has_its_name_and_error(queue, url, text):
    error = {"exception_class_path": "builtins.KeyError", "traceback": f"Traceback\n{text}\n"}
    queue.configure(keep=HOUR)
    queue.put({"task": "shop.charge", "arguments": "[[7], {}]", "runs": []})
    queue.claim().done({"error": error})
    [job] = pages(url, "queue/jobs", "jobs", state="done")
    assert (job["task"], job["error"]) == ("shop.charge", text)


def test_an_action_skips_the_jobs_that_have_left_their_state(queue, url):
    ids = dead_jobs(queue, 3)
    assert post(url, "retry", state="dead", ids=ids[:2])[1]["changed"] == 2
    held = queue.claim()
    outcome = post(url, "cancel", state="dead", ids=[*ids, "missing"])
    assert outcome == (200, {"changed": 1, "skipped": 3, "next": None}) and not held.cancelled
    assert post(url, "cancel", state="held", ids=ids)[1]["changed"] == 1 and held.cancelled


def test_a_bulk_action_proceeds_in_bounded_steps(queue, url, monkeypatch):
    monkeypatch.setattr(actions, "JOBS_MAX", 5)
    monkeypatch.setattr(jobs, "PAGE", 2)
    dead_jobs(queue, 2)
    dead_jobs(queue, 8, topic="t")
    selection = {"state": "dead", "topic": "t", "limit": 100}
    first = post(url, "retry", **selection)[1]
    second = post(url, "retry", **selection, after=first["next"])[1]
    assert (first["changed"], second["changed"], second["next"]) == (5, 3, None)
    assert post(url, "cancel", state="ready", limit=2)[1]["changed"] == 2
    assert counted(queue) == {"ready": 6, "dead": 2}


def test_an_action_requires_the_flag_and_a_role_that_may_write():
    with velocity.open(access=GRANTS) as db:
        queue = db.queue("jobs")
        with console(db) as page:
            status, body = post(page.url, "pause", "admin")
            assert status == 403 and "--http-write" in body["error"]
        with console(db, token="page", may_write=True) as page:
            for action in ("retry", "cancel", "pause", "resume"):
                tokens = None, "page", "read-only", "reporter"
                assert [post(page.url, action, each)[0] for each in tokens] == [401, 403, 403, 403]
            assert "read-write" in fetch(page.url, "queue", "reporter", queue="jobs")["read_only"]
            assert not queue.paused()
            assert post(page.url, "pause", "read-write jobs")[0] == 200 and queue.paused()


@pytest.mark.parametrize(("role", "status"), [("read-only", 403), ("read-write", 200)])
def test_an_attached_console_has_the_role_of_its_connection(role, status, monkeypatch):
    monkeypatch.setenv("VELOCITY_TOKEN", role)
    with velocity.open(access=GRANTS) as db, velocity.serve(db, "127.0.0.1:0") as server:
        queue = db.queue("jobs")
        with attached(server.addresses[0], "--http-write") as url:
            assert (post(url, "pause")[0], queue.paused()) == (status, status == 200)


def test_a_console_that_reads_the_files_lists_jobs_and_changes_none(tmp_path):
    with velocity.open(tmp_path / "data") as db:
        fill(db)
    with attached(tmp_path / "data", "--http-write") as url:
        assert [job["state"] for job in pages(url, "queue/jobs", "jobs")] == ["ready"] * 2 + [
            "dead"
        ]
        reason = fetch(url, "queue", queue="jobs")["read_only"]
        assert post(url, "pause") == (403, {"error": reason}) and "share=True" in reason


def test_only_a_json_post_of_the_same_origin_is_accepted(queue, url):
    for status, headers in (
        (403, {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}),
        (403, {"Sec-Fetch-Site": "same-site"}),
        (403, {"Origin": "null"}),
        (403, {"Origin": "http://127.0.0.1:1"}),
        (403, {"Host": "other.example", "Sec-Fetch-Site": "same-origin"}),
        (415, {"Content-Type": "text/plain"}),
        (415, {"Content-Type": "application/json;,text/plain"}),
    ):
        assert post(url, "pause", headers=headers)[0] == status
    for status, length in ((411, "-1"), (413, "1000000")):
        assert post(url, "pause", headers={"Content-Length": length}, body="")[0] == status
    assert request(url, "queue/pause", queue="jobs")[0] == 405 and not queue.paused()
    assert post(url, "pause", headers={"Origin": url.rstrip("/")})[0] == 200 and queue.paused()


def test_an_invalid_action_changes_nothing(queue, url):
    [id] = dead_jobs(queue, 1)
    for fields in (
        {}, {"ids": []}, {"ids": id}, {"ids": [id, 1]}, {"ids": [id, "\ud800"]}, {"limit": True},
        {"ids": [id], "limit": 1}, {"ids": [id], "topic": "t"}, {"limit": 0},
        *({"limit": 1, **more} for more in ({"topic": ""}, {"topic": None}, {"topics": ["t"]})),
        {"limit": 1, "after": "x"}, {"limit": 1, "state": "done"}, {"limit": 1, "queue": 1},
    ):  # fmt: skip
        assert post(url, "cancel", **{"state": "dead", **fields})[0] == 400, fields
    for body in (b"", b"{}", b"[]", b"\xff", b"[" * 100_000, b'{"queue": ' + b"9" * 5000 + b"}"):
        assert post(url, "pause", body=body)[0] == 400
    assert post(url, "pause", topics=["a", ""])[0] == post(url, "pause", topics=[])[0] == 400
    assert post(url, "pause", queue="missing")[0] == 404
    assert (counted(queue), queue.paused(), queue.paused_topics()) == ({"dead": 1}, False, [])
