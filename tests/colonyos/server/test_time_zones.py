"""Times in replies have the site's offset, because the `colonies` command prints no zone."""

import json
import re
from zoneinfo import ZoneInfo

import pytest

from support.colonyos.envelopes import opened, subscription
from support.colonyos.sites import COLONY, TYPE, open_site, spec
from velocity.py.colonyos import RUNNING, Cron
from velocity.py.colonyos.server.protocol.encoding import encode_result


@pytest.mark.parametrize(
    ("zone", "text"),
    [
        ("Europe/Stockholm", "2026-03-29T01:59:59.5+01:00"),
        ("Europe/Stockholm", "2026-03-29T03:00:00+02:00"),
        ("Europe/Stockholm", "2026-10-25T02:30:00.000001+02:00"),
        ("Europe/Stockholm", "2026-10-25T02:30:00.000001+01:00"),
        ("Europe/London", "2026-01-01T00:00:00.000001Z"),
        ("America/St_Johns", "2025-12-31T23:00:00-03:30"),
        ("America/New_York", "0001-01-01T00:00:00Z"),
        ("Etc/GMT-1", "0001-01-01T00:00:00Z"),
        ("Asia/Tokyo", "9999-12-31T23:59:59.999999Z"),  # the year 10000 there
        ("Africa/Monrovia", "1970-01-01T00:00:00Z"),  # its offset had seconds
    ],
)
def test_the_offset_is_that_of_the_time(zone, text):
    cron = Cron.from_dict({"nextrun": text})
    assert json.loads(encode_result(cron, ZoneInfo(zone)))["nextrun"] == text
    assert json.loads(cron.to_json())["nextrun"].endswith("Z")


def test_replies_and_frames_have_the_offset(adapter):
    def check(reply):
        assert set(re.findall(r'"2[\d-]{9}T[\d:.]+(.*?)"', json.dumps(reply))) == {"+05:30"}
        return reply

    with open_site(adapter, zone=ZoneInfo("Asia/Kolkata")) as site:
        user, waiting = site.user, site.connect()
        waiting.send(site.executor.envelope("assignprocess", colonyname=COLONY, timeout=60))
        check(site.call(user, "getexecutors", colonyname=COLONY))
        id = check(site.call(user, "submitfuncspec", spec=spec(channels=["c"])))["processid"]
        check(opened(waiting.connection.getresponse().read()))
        site.call(user, "submitfuncspec", spec=spec())
        check(site.call(site.executor, "assignprocess", colonyname=COLONY, timeout=-1))
        site.call(user, "channelappend", processid=id, name="c")
        check(site.call(user, "channelread", processid=id, name="c"))
        wanted = {"colonyname": COLONY, "executortype": TYPE, "state": RUNNING, "name": "c"}
        for type in ("subscribeprocess", "subscribechannel"):
            body = user.envelope(type, processid=id, timeout=60, **wanted)
            with subscription(site.port, body) as socket:
                check(opened(socket.recv_data()[1]))
