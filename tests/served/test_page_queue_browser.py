"""An operator runs a queue from the web console, in Chromium."""

import json
from datetime import UTC, date, datetime
from decimal import Decimal
from urllib.parse import urlencode

import pytest

import velocity
from support.browser import CHROMIUM
from support.console import console
from support.queues import HOUR, counted
from velocity.py.tools.console.queues import actions, recorder, views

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


@pytest.mark.parametrize("width", [320, 390, 800, 1280])
def test_an_error_is_visible_next_to_long_names(browser, queue, url, width):
    queue.put("b" * 500, id="i" * 200, topic="t" * 200, key="k" * 200, priority=1)
    queue.claim().fail("e" * 150)
    browser.show(width, 900)
    browser.open(view(url))
    browser.until_text("#jobs td .error", "e" * 150)
    right = "document.querySelector('#jobs {}').getBoundingClientRect().right".format
    assert browser.ask(right("td .error")) <= browser.ask(right(".scrolling")) <= width
    if width == 1280:
        assert browser.ask(right("table")) <= browser.ask(right(".scrolling"))
    assert browser.ask(f"document.querySelectorAll('#jobs [title={'k' * 200}]').length") == 1


@pytest.mark.parametrize(
    ("value", "shown"),
    [
        (Decimal("19.90"), "19.90"),
        (date(2026, 1, 2), "2026-01-02"),
        (datetime(2026, 1, 2, 3, 4, 5), "2026-01-02T03:04:05"),
        (datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC), "2026-01-02T03:04:05+00:00"),
        (b"\0\xff", "base64:AP8="),
        (2**63 - 1, "9223372036854775807"),
        (float("-inf"), "-Infinity"),
        ('{"$time": "1"}', r'"{\"$time\": \"1\"}"'),
    ],
)
def test_values_appear_without_their_json_wrappers(browser, db, url, value, shown):
    queue = db.queue("jobs", keep=HOUR)
    queue.put({"v": value}, id="a")
    queue.claim().done([value])
    queue.schedule("hourly", value, every=HOUR)
    browser.open(view(url))
    browser.until_text("[aria-label=Schedules] td", "hourly")
    assert browser.texts("td code") == [f"{{v: {shown}}}", shown]
    browser.open(view(url, job="a"))
    browser.until_text("#job", "Done")
    assert browser.texts("pre") == [f"[\n  {shown}\n]", f'{{\n  "v": {shown}\n}}']


def test_an_object_that_resembles_a_wrapper_stays_an_object(browser, queue, url):
    queue.put([{"$numberDecimal": "1"}, {"$time": 1}])
    browser.open(view(url))
    browser.until_text("#jobs code", '[{$numberDecimal: "1"}, {$time: 1}]')


def test_truncated_values_and_errors_have_no_wrappers(browser, queue, url, monkeypatch):
    monkeypatch.setattr(views, "TEXT_MAX", 2000)
    queue.put([Decimal("19.90")] * 1000, id="a")
    queue.claim().fail({"owed": Decimal("0.10")})
    browser.open(view(url))
    browser.until_text("#jobs td .error", "{owed: 0.10}")
    assert browser.texts("#jobs code")[0].endswith("19.90, 19.90, …]")
    browser.open(view(url, job="a"))
    browser.until_text("pre", '"owed": 0.10')
    assert set(browser.texts("pre")[-1].split()) == {"[", "19.90,", '"…"', "]"}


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
