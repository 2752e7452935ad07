"""The web console in Chromium. The tests share one browser, and use the keyboard as a user would."""

import json
import math
from datetime import UTC, date, datetime
from decimal import Decimal
from urllib.parse import urlencode

import pytest

import velocity
from support.access import hashed
from support.browser import CHROMIUM
from support.console import attached, console, fetch
from support.queues import HOUR
from support.waiting import DEADLINE, eventually
from velocity import Grant
from velocity._core.usage import unchecked
from velocity.py.tools.console import queries, sampler
from velocity.py.tools.console.server import PageServer
from velocity.py.wire.addresses import address_of

pytestmark = pytest.mark.skipif(CHROMIUM is None, reason="needs Chromium")

HOSTILE = '<img src=x onerror="caught()">'
ODD_NAME = "<b>a/b?c=%d#&"
BIG = 1234567890123456789
EMOJI = "\u2764\ufe0f 1\ufe0f\u20e3 \U0001f469\U0001f3fd\u200d\U0001f4bb"
# Each value, with its text and its type in the console. JavaScript would reorder "2" and "1".
VALUES = {
    "big": (BIG, str(BIG), "integer"),
    "2": (-(2**63), str(-(2**63)), "integer"),
    "1": (1.0, "1.0", "float"),
    "zero": (-0.0, "-0.0", "float"),
    "huge": (1e22, "1e+22", "float"),
    "nan": (math.nan, "NaN", "float"),
    "infinite": (-math.inf, "-Infinity", "float"),
    "digits": ("1", '"1"', "string"),
    "escapes": ('\\"\n\u202e', r'"\\\"\n\u202e"', "string"),
    "fillers": ("a\u3164\ufe0f\u200d\U000e0041", r'"a\u3164\ufe0f\u200d\udb40\udc41"', "string"),
    "emoji": (EMOJI, f'"{EMOJI}"', "string"),
    "raw": (b"\0\xff", "base64:AP8=", "bytes"),
    "time": (datetime(2020, 1, 2, 3, 4, 5, 6, UTC), "2020-01-02T03:04:05.000006+00:00", "datetime"),
    "__proto__": ({"constructor": [BIG, None]}, f"{{constructor: [{BIG}, null]}}", "object"),
    "lookalike": ({"$time": "no"}, '{$time: "no"}', "object"),
    "nothing": (None, "null", "null"),
}  # fmt: skip
IDS = ".grid tbody th"
FOCUSED = "document.activeElement.querySelector('.name').textContent"


@pytest.fixture(scope="module")
def db():
    with velocity.open(slow_query=0) as db:
        users = db.create_collection("users")
        users.create_index("n")
        users.put_many(
            (f"u{n:03}", {"n": n, "tags": {"list": list(range(150))}}) for n in range(120)
        )
        values = db.create_collection("values")
        values.put(str(BIG), {name: value for name, (value, *_) in VALUES.items()})
        values.create_index("big", where={"big": {"$gte": BIG}})
        odd = db.create_collection(ODD_NAME, {"fields": {HOSTILE: {"type": "string"}}})
        odd.put(HOSTILE, {HOSTILE: HOSTILE, "nested": {HOSTILE: [HOSTILE]}})
        odd.create_index("nested", name=HOSTILE, where={"x": HOSTILE})
        db.create_collection("empty")
        jobs = db.queue("<i>jobs", lease=HOUR)
        jobs.put_many(range(3))
        jobs.claim().fail()
        db.queue("broken").jobs.put("x", {"state": "ready"})
        yield db


@pytest.fixture(scope="module")
def url(db):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sampler, "INTERVAL", 0.05)
        with console(db) as page:
            yield page.url


def data(url, collection, **parameters):
    return f"{url}#/data?{urlencode({'collection': collection, **parameters})}"


def refresh(browser):
    browser.ask("document.dispatchEvent(new Event('visibilitychange'))")


def activate(browser, text):
    browser.tab_to(text)
    browser.press("Enter")


def enter(browser, field, text):
    browser.tab_to(field)  # which selects its text
    browser.type(text)
    browser.press("Enter")


@pytest.mark.slow
def test_values_are_exact(browser, url):
    browser.open(f"{url}#/data?collection=values")
    browser.until_text(IDS, str(BIG))
    texts, types = ([each[at] for each in VALUES.values()] for at in (1, 2))
    assert browser.texts(".grid thead th") == ["_id", *VALUES]
    assert browser.texts(".grid td") == texts
    activate(browser, "Tree")
    browser.until_text(".tree", "big:")
    assert browser.texts(".tree ul .value") == texts
    assert [each.split(",")[0] for each in browser.texts(".tree ul .remark")] == types
    activate(browser, "JSON")
    browser.until_text("pre", "big")
    sent = fetch(url, "documents", collection="values")["documents"]
    assert json.dumps(json.loads(browser.texts("pre")[0])) == json.dumps(sent)
    for number, matches in ((BIG + 1, "0 of 0 documents"), (BIG, "1–1 of 1 document ")):
        enter(browser, "filter", json.dumps({"big": number}))
        browser.until_text("#matches", matches)
    activate(browser, "Indexes")
    browser.until_text("td", f"{{big: {{$gte: {BIG}}}}}")
    counter = browser.ask(
        "Promise.all([import('./json.js'), import('./format.js')]).then(([json, format]) => "
        f"format.count(json.plain(json.parse('{BIG}'))))"
    )
    assert counter == f"{BIG:,}"


@pytest.mark.slow
def test_queries_by_keyboard_and_in_the_address(browser, url):
    def shows(matches, first):
        browser.until_text("#matches", matches)
        browser.until(f"document.querySelector('{IDS}')?.textContent === '{first}'")

    browser.open(url)
    browser.until_text("#health", "Healthy")
    activate(browser, "Data")
    browser.until_text("td a", "users")
    activate(browser, "users")
    shows("1–50 of 120 documents", "u000")
    enter(browser, "filter", '{"n": {"$gte": 60}}')
    shows("1–50 of 60 documents", "u060")
    enter(browser, "sort", "-n")
    shows("1–50 of 60 documents", "u119")
    browser.until_text("#plan summary", "Index scan on n_1")
    activate(browser, "Next")
    shows("51–60 of 60 documents", "u069")
    assert browser.ask("document.activeElement.matches(':focus-visible[aria-disabled]')")
    assert browser.ask("getComputedStyle(document.activeElement).outlineStyle") == "solid"
    address = browser.ask("location.href")
    assert address == data(url, "users", filter='{"n": {"$gte": 60}}', sort="-n", page=2)
    browser.ask("history.back()")
    shows("1–50 of 60 documents", "u119")
    browser.ask("history.forward()")
    shows("51–60 of 60 documents", "u069")
    browser.open(address)
    shows("51–60 of 60 documents", "u069")
    assert browser.ask("document.getElementById('sort').value") == "-n"
    activate(browser, "n")  # the column
    shows("1–50 of 60 documents", "u060")
    assert browser.ask("document.activeElement.parentNode.ariaSort") == "ascending"


@pytest.mark.slow
def test_the_tree_and_the_dialog_by_keyboard(browser, url):
    browser.open(data(url, "users", filter='{"n": 3}'))
    browser.until_text(IDS, "u003")
    activate(browser, "u003")
    browser.tab_to("u003 ")
    steps = [
        ("ArrowRight", "n:"), ("ArrowDown", "tags:"), ("ArrowRight", "tags:"), ("End", "list:"),
        ("Enter", "list:"), ("ArrowDown", "0:"), ("ArrowLeft", "list:"),
    ]  # fmt: skip
    for key, name in steps:
        browser.press(key)
        assert browser.ask(FOCUSED) == name
    browser.press("End")
    browser.press("Enter")  # shows more
    assert browser.ask(FOCUSED) == "100:"
    browser.press("Escape")
    browser.until("!document.querySelector('dialog') && document.activeElement.matches('.link')")


@pytest.mark.slow
def test_hostile_text_stays_text(browser, url, db):
    browser.open(data(url, ODD_NAME))
    browser.until_text("h2", ODD_NAME)
    browser.until_text("#matches", "of 1 document")
    db[ODD_NAME].find({HOSTILE: 1})
    query = {"filter": json.dumps({"nested": {"$ne": HOSTILE}})}
    for address, selector, text in (
        (f"{url}#/constructor?range=__proto__", "td code", "<img"),  # the slow queries
        (data(url, ODD_NAME, **query), ".grid td", "<img"),
        (data(url, ODD_NAME, view="tree"), ".tree", "<img"),
        (data(url, ODD_NAME, view="json"), "pre", "<img"),
        (data(url, ODD_NAME, tab="indexes"), "td strong", "<img"),
        (data(url, ODD_NAME, tab="schema"), "pre", "<img"),
        (data(url, HOSTILE), "[role=alert]", "<img"),
        (f"{url}#/queues", "td a", "<i>jobs"),
        (f"{url}#/data", "td a", ODD_NAME),
    ):
        browser.ask(f"location.href = {json.dumps(address)}")
        browser.until_text(selector, text)
        assert browser.ask("document.querySelectorAll('main :is(img, b, i)').length") == 0
    foreign = "performance.getEntries().filter((e) => /^http/.test(e.name)).map((e) => e.name)"
    assert all(name.startswith(url) for name in browser.ask(foreign))


@pytest.mark.slow
def test_empty_and_error_states(browser, url):
    browser.open(f"{url}#/cluster")
    browser.until_text(".empty", "not a cluster node")
    for address, text in (
        (data(url, "empty"), "This collection is empty"),
        (data(url, "users", filter='{"n": -1}'), "No matching documents"),
        (data(url, "users", page=9), "past the end"),
        (data(url, "users", filter="{n"), "invalid JSON"),
        (data(url, "users", filter="{id: 'u001'}"), "Use '_id'"),
        (data(url, "user"), "does not exist"),
        (f"{url}#/data?collection=100%", "'100%' does not exist"),
    ):
        browser.ask(f"location.href = {json.dumps(address)}")
        browser.until_text("#documents", text)


@pytest.mark.slow
def test_a_filter_may_use_the_notation_of_the_table(browser, url):
    shown = [f"{name}: {text}" for name, (_, text, _) in VALUES.items() if name != "lookalike"]
    relaxed = r"""a b.c : {$nin: ['"it\'s", {x: 1}', base64:AA==, 2020-01-02T03:04:05Z,]},"""
    browser.open(data(url, "values", filter=f"{{{', '.join(shown)}, {relaxed}}}"))
    browser.until_text("#matches", "1–1 of 1 document")


@pytest.mark.slow
def test_native_values_are_shown_exactly_and_can_be_filtered(browser):
    digits = "12345678901234567890123456789012.50"
    fields = {"net": Decimal(digits), "day": date(2026, 3, 1), "at": datetime(2026, 3, 1, 9)}
    line = f"{{net: Decimal({digits}), day: 2026-03-01, at: 2026-03-01T09:00:00}}"
    with velocity.open() as db, console(db) as page:
        db.create_collection("orders").put_many({"a": {**fields, "all": fields}, "b": {}})
        browser.open(data(page.url, "orders", filter=line))
        browser.until_text("#matches", "1–1 of 1 document")
        assert browser.texts(".grid td") == [digits, "2026-03-01", "2026-03-01T09:00:00", line]
        types = browser.ask("[...document.querySelectorAll('.grid td')].map((td) => td.title)")
        assert types == ["decimal", "date", "naive datetime", "object"]
        browser.open(data(page.url, "orders", filter="{net: 19.99}"))
        browser.until_text("#documents", "must be a Decimal, got a float")
        db._create_legacy("old").put("a", {"v": {"$numberDecimal": "1"}})
        browser.open(data(page.url, "old"))
        browser.until_text(".badge", "legacy types")
        browser.until_text(".grid td", '{$numberDecimal: "1"}')


@pytest.mark.slow
def test_large_documents_are_loaded_in_parts(browser, url, monkeypatch):
    monkeypatch.setattr(queries, "BYTES_MAX", 20_000)
    browser.open(data(url, "users"))
    browser.until_text("#documents", "loaded in parts")
    while (shown := len(browser.texts(IDS))) < 50:
        activate(browser, "Load more")
        browser.until(f"document.querySelectorAll('{IDS}').length > {shown}")
    assert browser.texts(IDS) == [f"u{n:03}" for n in range(50)]
    assert browser.ask("document.activeElement.ariaLabel") == "Documents"


@pytest.mark.slow
def test_the_first_and_last_page_and_returning_to_a_query(browser, url):
    browser.open(data(url, "users", sort="-n"))
    browser.until_text("#matches", "1–50 of 120")
    activate(browser, "Last")
    browser.until_text("#matches", "101–120 of 120")
    activate(browser, "Queues")
    browser.until_text("h2", "Queues")
    activate(browser, "Data")
    browser.until_text("#matches", "101–120 of 120")
    activate(browser, "First")
    browser.until_text(IDS, "u119")


@pytest.mark.slow
def test_a_long_list_of_collections_and_one_that_is_dropped(browser):
    focused = "document.activeElement.firstChild.textContent"
    with velocity.open() as db, console(db) as page:
        for n in range(40):
            db.create_collection(f"c{n:02}").put("a", {})
        browser.show(400, 700)
        browser.open(data(page.url, "c30"))
        browser.until_text(".collections a", "c30")
        selected = "document.querySelector('.collections [aria-current]').getBoundingClientRect()"
        assert 0 < browser.ask(f"{selected}.x") < 400
        browser.tab_to("Find a collection")
        for key, text in (
            ("Tab", "c30"), ("End", "c39"), ("Home", "c00"), ("ArrowDown", "c01"),
            ("Tab", "Documents"),
        ):  # fmt: skip
            browser.press(key)
            assert browser.ask(focused) == text
        browser.until_text(IDS, "a")
        db.drop_collection("c30")
        refresh(browser)
        browser.until_text("#documents", "does not exist")
        db.create_collection("c30").put("b", {})
        refresh(browser)
        browser.until("/[01] document/.test(document.getElementById('matches').textContent)")
        db.close()
        browser.open(data(page.url, "c30"))
        browser.until_text(".collections", "cannot be listed. The database is closed")


@pytest.mark.slow
def test_unusual_documents(browser):
    deep = {"leaf": 1}
    for _ in range(100):
        deep = {"k": deep}
    with velocity.open() as db, console(db) as page:
        unchecked(db.create_collection("names").put, "a", {"": 1, "_id": 2})
        db.create_collection("deep").put("a", deep)
        db.create_collection("long").put_many({"a": {"s": "x" * 1_000_000}, "last": {}})
        browser.open(data(page.url, "names"))
        browser.until_text(IDS, "a")
        assert browser.texts(".grid thead th") == ["_id", '""', "_id (stored field)"]
        assert browser.texts(".grid thead :is(a, [aria-sort])") == ["_id"]
        browser.open(data(page.url, "deep", view="tree"))
        browser.until_text(".tree", "k:")
        browser.ask("for (let e; e = document.querySelector('[aria-expanded=false]');) e.click()")
        assert browser.ask("[...document.querySelectorAll('.row')].at(-1).offsetWidth") > 300
        browser.open(data(page.url, "long", view="json"))
        browser.until_text(".notice", "The JSON is incomplete")
        activate(browser, "Show all")
        browser.until_text("pre", '"id": "last"')
        assert browser.texts("#documents .notice") == []


@pytest.mark.slow
def test_the_header_and_the_readout_of_a_chart(browser, url, db):
    eventually(lambda: len(fetch(url, "history")["points"]) > 1)
    browser.open(url)
    browser.until_text(".chart .axes", ":")
    assert browser.texts("h1") == ["In-memory database"]
    assert browser.texts("#facts dt") == ["Version", "Mode", "Uptime"]
    assert browser.texts("#facts dd")[:2] == [velocity.__version__, "memory-only"]
    browser.tab_to("Documents, in all")
    browser.press("Home")
    assert browser.ask("document.activeElement.ariaValueNow") == "0"
    browser.press("ArrowRight")
    assert browser.ask("document.activeElement.ariaValueNow") != "0"
    total = f"Documents {db.stats().documents}"
    assert browser.texts(".readout li") == [total]
    assert browser.ask("document.activeElement.ariaValueText").endswith(total)
    browser.press("Escape")
    assert browser.texts(".readout") == []
    x, y = browser.ask("(({x, y}) => [x, y])(document.activeElement.getBoundingClientRect())")
    browser.call("Input.dispatchMouseEvent", type="mouseMoved", x=x + 200, y=y + 50)
    browser.until_text(".readout li", total)
    browser.call("Input.dispatchMouseEvent", type="mouseMoved", x=0, y=0)


@pytest.mark.slow
def test_queues(browser, url):
    browser.open(f"{url}#/queues")
    browser.until_text("td", "a document in the queue is not a valid job")
    assert browser.texts("tbody tr:first-child td")[:6] == ["<i>jobs", "0", "2", "0", "0", "1"]


@pytest.mark.slow
def test_every_view_fits_a_phone_and_names_its_controls(browser, url):
    background = "getComputedStyle(document.body).backgroundColor"
    browser.open(url)
    light = browser.ask(background)
    browser.show(360, 700, "dark")
    browser.until(f"{background} !== '{light}'")
    for address, selector, text in (
        (f"{url}#/overview", ".chart .axes", ":"),
        (f"{url}#/queues", "td", "broken"),
        (f"{url}#/queue?queue=<i>jobs", "#jobs td", "default"),
        (data(url, "values"), ".grid", "big"),
        (data(url, ODD_NAME, view="tree"), ".tree", "nested"),
    ):
        browser.ask(f"location.href = {json.dumps(address)}")
        browser.until_text(selector, text)
        assert browser.ask("document.documentElement.scrollWidth") == 360
        roles = {"link", "button", "textbox", "searchbox", "slider", "tree", "table", "navigation"}
        nodes = browser.call("Accessibility.getFullAXTree")["nodes"]
        controls = [node for node in nodes if node.get("role", {}).get("value") in roles]
        assert controls and [node for node in controls if not node["name"]["value"]] == []


@pytest.mark.slow
@pytest.mark.parametrize("is_open", [False, True])
def test_the_printed_url_signs_in_and_leaves_no_token(browser, db, is_open):
    with PageServer(db, address_of("127.0.0.1:0")) as page:
        if is_open:
            browser.open(page.url, token=None)
            browser.until("document.activeElement.id === 'token'")
            browser.call("Page.navigate", url=page.sign_in_url)
        else:
            browser.open(page.sign_in_url, token=None)
        browser.until_text("#health", "Healthy")
        assert browser.ask("location.href") == page.url
        visited = browser.call("Page.getNavigationHistory")["entries"]
        assert not any(page.generated_token in each["url"] for each in visited)


@pytest.mark.slow
def test_signing_in_with_a_limited_role(browser):
    grant = Grant("read-only", token_hashes=[hashed("gehëim")], collections=["jobs"])
    with velocity.open(access=[grant]) as db, console(db) as page:
        for name in ("jobs", "secrets"):
            db.create_collection(name)
        browser.open(page.url, token=None)
        for token, selector, text in (
            ("guess", "#token-error", "Invalid"),
            ("gehëim", ".notice", "role"),
        ):
            browser.until("document.activeElement.id === 'token'")
            browser.ask("document.activeElement.select()")
            browser.type(token)
            browser.press("Enter")
            browser.until_text(selector, text)
        activate(browser, "Data")
        browser.until_text("td a", "jobs")
        assert "secrets" not in browser.ask("document.body.textContent")
        assert browser.texts("#health") == ["Healthy"]
    refresh(browser)
    browser.until_text("#outage", "not responding")
    browser.until_text("#health", "Disconnected")


@pytest.mark.slow
def test_a_cluster_through_a_failover(browser, tmp_path):
    from support.cluster.clusters import Cluster

    with Cluster(tmp_path, timeout=DEADLINE) as cluster:
        cluster.nodes["n1"].create_collection("users", consistency="strong").put("a", {"n": BIG})
        first = eventually(cluster.nodes["n1"].cluster.leader)
        with attached(cluster.addresses[first], "--timeout=2") as url:
            browser.open(f"{url}#/cluster")
            browser.until_text(".tiles", "3 of 3")
            browser.until_text("td .badge", "leader")
            assert sorted(browser.texts("td strong")) == ["n1", "n2", "n3"]
            assert cluster.nodes["n1"].stats().extra["writes"] > 0  # which the chart shows
            cluster.stop(first)
            eventually(lambda: fetch(url, "info")["node"] != first, every=0.1)
            refresh(browser)
            browser.until_text(".tiles", "2 of 3")
            browser.until_text("#health", "with warnings")
            browser.until("document.querySelector('.chart .restart') !== null")
            browser.open(f"{url}#/data?collection=users")
            browser.until_text(".grid td", str(BIG))
