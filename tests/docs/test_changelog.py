"""The changelog is easy to scan, and the pages on releases agree with the product."""

import json
import re
from datetime import UTC, datetime

import pytest

import velocity
from support.manual import ROOT, read_page

LINE_MAX = 130  # characters, without the targets of links
CHANGELOG = read_page("CHANGELOG.md")
UPGRADING = read_page("docs/operations/upgrading.md")


def test_each_change_is_one_short_line():
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", CHANGELOG)
    assert [line for line in text.splitlines() if len(line) > LINE_MAX] == []
    assert re.findall(r"^ *- .*\n(?! *- ).+", text, re.MULTILINE) == []


def test_required_actions_come_first():
    for release in CHANGELOG.split("\n## ")[1:]:
        assert "Required actions" not in re.findall(r"^### (.*)", release, re.MULTILINE)[1:]


def test_the_current_version_is_the_newest_release():
    assert re.findall(r"^## (\d.*)", CHANGELOG, re.MULTILINE)[0] == velocity.__version__
    assert velocity.__version__ in read_page("SECURITY.md")


def test_upgrading_lists_every_public_module():
    names = {path.stem for path in (ROOT / "velocity").glob("[a-z]*")}
    assert [name for name in names if f"`velocity.{name}`" not in UPGRADING] == []


def test_the_stage_for_merge_restores_dropped_rows():
    (stage,) = re.findall(r"`\$merge`, add the stage `(.*)`", CHANGELOG)
    rows = [{"$unwind": "$sku"}, json.loads(stage), {"$merge": {"into": "items", "on": "sku"}}]
    with velocity.open() as db:
        db.create_collection("orders").put("o", {"sku": ["a", "b", "c"]})
        db.create_collection("items").create_index("sku", unique=True)
        db["items"].put("o", {"sku": "c"})
        db["orders"].aggregate(rows)
        assert sorted(db["items"].distinct("sku")) == ["a", "b", "c"]


def test_times_are_converted_once_their_serializer_is_removed():
    pydantic = pytest.importorskip("pydantic")
    model = pydantic.create_model("Reminder", at=(pydantic.AwareDatetime, ...))
    with velocity.open() as db:
        reminders = db.create_collection("reminders", type=model)
        reminders.untyped.put("late", {"at": "2026-01-01T09:00:00-05:00"})
        reminders.untyped.put("due", {"at": "2026-01-01T12:00:00+02:00"})
        now = datetime(2026, 1, 1, 11, tzinfo=UTC)
        found = reminders.migrate_types().untyped.find({"at": {"$lte": now}})
        assert [each.id for each in found] == ["due"]
