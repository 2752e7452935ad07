"""The timers of a server."""

import json
import threading
from datetime import UTC, datetime, timedelta, timezone, tzinfo

import pytest

from support.colonyos.sites import COLONY, open_site, spec
from support.waiting import eventually, wait_until_set
from velocity.colonyos import FAILED
from velocity.py.colonyos.server.application import serving
from velocity.py.colonyos.server.metrics import ServerMetrics
from velocity.py.colonyos.server.settings import ServerSettings
from velocity.py.colonyos.server.thread import in_thread
from velocity.py.colonyos.server.timers import Uptime

OFTEN = 0.01
WORKFLOW = json.dumps({"colonyname": COLONY, "functionspecs": [spec()]})
PAST = datetime(2001, 1, 1, tzinfo=UTC)


def add_generator(site):
    fields = {"colonyname": COLONY, "name": "g", "workflowspec": WORKFLOW, "trigger": 1}
    id = site.call(site.user, "addgenerator", generator=fields)["generatorid"]
    site.call(site.user, "packgenerator", generatorid=id, arg="a")


def test_a_process_times_out(adapter):
    with open_site(adapter, timeout_period=OFTEN) as site:
        id = site.call(site.user, "submitfuncspec", spec=spec(maxwaittime=1))["processid"]
        eventually(lambda: adapter.get_process_by_id(id).state == FAILED, every=0.05)


def test_a_cron_follows_the_zone_of_the_server(adapter):
    zone = timezone(timedelta(hours=5, minutes=45))
    with open_site(adapter, cron_period=OFTEN, zone=zone) as site:
        fields = {"colonyname": COLONY, "name": "c", "workflowspec": WORKFLOW, "interval": -1}
        cron = site.call(site.user, "addcron", cron=fields | {"cronexpression": "0 0 3 * * *"})
        adapter.db["crons"].update(cron["cronid"], {"nextrun": PAST})
        eventually(adapter.count_processes)
        due = adapter.get_cron_by_id(cron["cronid"]).nextrun.astimezone(zone)
        assert (due.hour, due.minute) == (3, 0)


def test_retention_removes_old_logs(adapter):
    with open_site(adapter, cleanup_period=OFTEN, retention=3600):
        for message in ("old", "new"):
            adapter.add_log("p", COLONY, "executor", 0, message)
        logs = adapter.db["logs"]
        logs.update(logs.find_one({"message": "old"}).id, {"added": PAST})
        eventually(lambda: len(logs) < 2)
        assert logs.find_one({})["message"] == "new"


def silence(site):
    executors = site.adapter.db["executors"]
    executors.update(executors.find_one({}).id, {"lastheardfromtime": PAST})


def test_a_silent_executor_is_removed(adapter):
    with open_site(adapter, cleanup_period=OFTEN, stale_executor_age=1) as site:
        silence(site)
        site.add_executor("never heard of")
        eventually(lambda: adapter.db["executors"].count({"state": 1}) == 1, every=0.05)
        assert adapter.get_executor_by_name(COLONY, "never heard of").state == 1


def test_downtime_is_not_the_silence_of_an_executor(adapter):
    with open_site(adapter, cleanup_period=OFTEN, stale_executor_age=3600, retention=0) as site:
        silence(site)
        for _ in range(3):  # retention has the same period
            adapter.add_log("p", COLONY, "executor", 0, "")
            eventually(lambda: len(adapter.db["logs"]) == 0)
    assert adapter.get_executor_by_name(COLONY, "executor").state == 1


@pytest.mark.parametrize(
    ("confirmed", "now", "seconds"),
    [
        ([], 1000, 0),
        ([1000, 1010, 1020], 1025, 25),
        ([1000, 1010], 1030, 0),  # the process has been suspended
        ([1000, 1030, 1040], 1040, 10),
        ([1000, 1010, 500], 505, 5),  # the clock has been set back
        ([1000, 1010, None], 1011, 0),
        ([1000, None, 1010], 1011, 1),
    ],
)
def test_uptime_restarts_after_any_interruption(confirmed, now, seconds):
    uptime = Uptime(gap_max=15)
    for moment in confirmed:
        uptime.confirm(moment) if moment else uptime.interrupt()
    assert uptime.seconds(now) == seconds


def test_a_failing_timer_continues_and_logs_once(adapter, caplog, monkeypatch):
    monkeypatch.setattr("velocity.py.colonyos.server.timers.LOG_INTERVAL", 1e6)
    metrics = ServerMetrics(adapter)
    settings = ServerSettings(port=0, cron_period=OFTEN, zone="not a zone")
    with in_thread(serving(adapter, settings, metrics=metrics)):
        eventually(lambda: metrics.timer_failures.get("crons", 0) >= 5)
    (message,) = [each for each in caplog.messages if "timer" in each]
    assert message.startswith("the timer for crons failed (1 in total): ")


def test_a_stuck_timer_does_not_delay_the_others(adapter):
    stuck, released = threading.Event(), threading.Event()

    class StuckZone(tzinfo):
        def fromutc(self, moment):
            stuck.set()
            wait_until_set(released)
            return moment.replace(tzinfo=UTC)

    with open_site(adapter, cron_period=OFTEN, generator_period=OFTEN, zone=StuckZone()) as site:
        try:
            wait_until_set(stuck)
            add_generator(site)
            eventually(adapter.count_processes)
        finally:
            released.set()
