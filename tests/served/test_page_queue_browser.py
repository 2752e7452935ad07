"""An operator runs a queue from the web console, in Chromium."""

from __future__ import annotations

import json
from urllib.parse import urlencode

import pytest

import velocity
from support.browser import CHROMIUM
from support.console import console
from support.queues import HOUR, counted
from velocity.py.console.queues import actions, recorder

pytestmark = [pytest.mark.skipif(CHROMIUM is None, reason="needs Chromium"), pytest.mark.slow]

MARKUP = '<img src=x onerror="caught()">&a=#'


@pytest.fixture
def db():
    with velocity.open() as db:
        yield db


@pytest.fixture
def queue(db):
    return db.queue("jobs", lease=HOUR, max_attempts=1)


@pytest.fixture
def url(db, monkeypatch):
    monkeypatch.setattr(recorder, "INTERVAL", 0.1)
    with console(db, may_write=True) as page:
        yield page.url


def view(url, **parameters):
    return f"{url}#/queue?{urlencode({'queue': 'jobs', **parameters})}"


def activate(browser, text, report=None):
    browser.until_text("a, button", text)
    browser.tab_to(text)
    browser.press("Enter")
    if report:
        browser.until_text("#report .ok", report)


def tick(browser, selector):
    browser.until(f"document.querySelector({json.dumps(selector)}).click() ?? true")


def test_the_text_of_a_job_stays_text(browser, queue, url):
    body = [json.dumps({"headers": {"task": f"task {MARKUP}", "argsrepr": MARKUP}}), 2**63 - 1]
    queue.put(body, id=MARKUP, topic=MARKUP, key=MARKUP, priority=2**63 - 1)
    queue.schedule(MARKUP, MARKUP, every=HOUR, topic=MARKUP)
    queue.configure(time_limit=120)
    with pytest.raises(ValueError, match="img"), queue.claim():
        raise ValueError(MARKUP)
    browser.open(f"{url}#/queues")
    for link, selector, texts in (
        ("jobs", "td, dd", ["every 1 h", "2 min", f"ValueError: {MARKUP}", "1 of 1"]),
        ('"<img', "h2, .chart h3", ["<img", "Depth", "Age", "Throughput"]),
        ('"task <img', "pre", ["raise ValueError(MARKUP)", str(2**63 - 1)]),
        ("Retry job", "#job h3", ["Ready"]),
    ):
        activate(browser, link)
        for text in texts:
            browser.until_text(selector, text)
        assert browser.ask("document.querySelectorAll('main img').length") == 0
    assert counted(queue) == {"ready": 1}


def test_a_selection_follows_its_job_when_the_rows_move(browser, queue, url):
    for id in "abc":
        queue.put(1, id=id)
    browser.open(view(url))
    tick(browser, "[value=b]")
    job = queue.claim()
    browser.until("!document.querySelector('[value=a]')")
    assert browser.ask("[...document.querySelectorAll(':checked')].map((e) => e.value)") == ["b"]
    activate(browser, "Cancel selected")
    activate(browser, "Cancel 1 ready job", "Cancelled 1 job.")
    assert [each.id for each in queue.list()] == ["c", "a"]
    browser.tab_to("Job id")
    browser.type("a")
    browser.press("Enter")
    activate(browser, "Cancel job")
    activate(browser, "Cancel 1 held job", "Cancelled 1 job.")
    assert job.cancelled


def test_all_dead_jobs_of_a_topic_are_retried(browser, queue, url, monkeypatch):
    monkeypatch.setattr(actions, "JOBS_MAX", 7)
    for topic in "ab":
        queue.put_many(range(30), topic=topic)
    assert all(job.fail() for job in queue.claim_many(60))
    browser.open(view(url, topic="a"))
    activate(browser, "Next")
    browser.until("document.querySelectorAll('#jobs tbody tr').length === 5")
    activate(browser, "Cancel all 30")
    browser.until_text("dialog", "In topic a of queue jobs")
    browser.press("Enter")  # the focus is on the button that goes back
    activate(browser, "Retry all 30")
    activate(browser, "Retry 30 dead jobs", "Retried 30 jobs.")
    assert (counted(queue, "a"), counted(queue, "b")) == ({"ready": 30}, {"dead": 30})


def test_topics_and_the_queue_are_paused_and_resumed(browser, queue, url):
    for topic in "ab":
        queue.put(1, topic=topic)
    browser.open(view(url))
    tick(browser, "#all-topics")
    activate(browser, "Pause selected", "Paused 2 topics.")
    assert queue.claim() is None
    browser.open(view(url, topic="b"))
    activate(browser, "Resume topic", "Resumed 1 topic.")
    assert queue.paused_topics() == ["a"]
    activate(browser, "jobs")
    activate(browser, "Pause queue", "Paused the queue.")
    activate(browser, "Queues")
    browser.until_text("[aria-label=Queues] .badge", "Paused")
    assert queue.paused()


def test_without_the_flag_there_are_no_controls(browser, db, queue):
    queue.put(1)
    with console(db) as page:
        browser.open(view(page.url))
        browser.until_text(".notice", "--http-write")
        assert browser.texts("#view :is(button, [type=checkbox])") == []


def test_a_form_of_another_origin_changes_nothing(browser, queue, url, tmp_path):
    form = f"""<form method=post enctype=text/plain action="{url}queue/pause">
        <input name='{{"queue": "jobs", "topics": ["' value='"]}}'></form>"""
    (tmp_path / "other.html").write_text(form)
    browser.open((tmp_path / "other.html").as_uri())
    browser.ask("document.forms[0].submit()")
    browser.until_text("body", "requests from other origins are not allowed")
    assert queue.paused_topics() == []
