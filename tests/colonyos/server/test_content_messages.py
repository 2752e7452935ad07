"""Messages about logs, files and snapshots."""

from functools import partial

import pytest

from support.colonyos.sites import COLONY, spec, status_of


@pytest.fixture
def call(site):
    return partial(site.call, site.executor, colonyname=COLONY)


@pytest.fixture
def status(site):
    return partial(status_of, site, site.executor, colonyname=COLONY)


@pytest.fixture
def foreign(site):
    """An executor of the colony "other" with the same name as the site's."""
    site.add_colony("other")
    return site.add_executor("executor", "other")


def add_file(call, label, name, **fields):
    return call("addfile", file={"colonyname": COLONY, "label": label, "name": name, **fields})


def texts(lines):
    return "".join(line["message"] for line in lines)


def test_logs_are_read_from_the_start_the_end_or_a_time(call, status):
    call("submitfuncspec", spec=spec())
    process = {"processid": call("assignprocess", timeout=-1)["processid"]}
    for text in "abc":
        call("addlog", **process, message=text)
    for source in (process, {"executorname": "executor"}):
        lines = call("getlogs", **source, count=2, since=-1)
        assert (texts(lines), lines[0]["executorname"]) == ("ab", "executor")
        assert texts(call("getlogs", **source, count=2, latest=True)) == "bc"
        assert texts(call("getlogs", **source, count=500, since=lines[0]["timestamp"])) == "bc"
    assert texts(call("searchlogs", text="b", days=30, count=100)) == "b"
    call("closesuccessful", **process)
    assert status("addlog", **process, message="late") == 400
    assert texts(call("getlogs", **process, count=9)) == "abc"


def test_log_requests_are_bounded(status):
    for count in (-1, 501):
        assert status("getlogs", executorname="executor", count=count) == 400
    for days, count in ((31, 1), (1, 101), (1, -1)):
        assert status("searchlogs", days=days, count=count) == 400
    assert status("getlogs", executorname="absent", count=1) == 404
    assert status("getlogs", processid="", count=1) == 404


def test_logs_stay_in_their_colony(site, call, status, foreign):
    process = site.call(foreign, "submitfuncspec", spec=spec("other"))["processid"]
    site.call(foreign, "assignprocess", colonyname="other", timeout=-1)
    site.call(foreign, "addlog", processid=process, message="secret")
    call("addexecutorlog", executorname="executor", message="own")
    assert status("getlogs", processid=process, count=9) == 403
    for latest in (False, True):
        lines = call("getlogs", processid=process, executorname="executor", count=9, latest=latest)
        assert texts(lines) == "own"
    assert texts(call("searchlogs", days=1, count=9)) == "own"


def test_a_file_has_revisions(call, status):
    named = {"label": "/a", "name": "f"}
    old = add_file(call, **named, size=1)
    new = add_file(call, **named, size=2, fileid=old["fileid"], ref={"s3object": {"object": "o"}})
    assert call("getfile", **named) == [new, old]
    assert call("getfile", **named, latest=True) == [new]
    assert call("getfile", fileid=old["fileid"]) == [old]
    assert call("getfiles", label="/a") == [
        {"name": "f", "checksum": "", "size": 2, "s3filename": "o"}
    ]
    call("removefile", fileid=new["fileid"])
    assert call("getfile", **named) == [old]
    assert status("getfile", label="/a") == status("removefile", label="/a") == 400
    call("removefile", **named)
    assert status("getfile", **named) == 404


def test_labels_are_listed_by_prefix_or_directory(call):
    for label in ("/a", "/a/b", "/ab", "/c"):
        add_file(call, label, "f")

    def labels(**fields):
        return [label["name"] for label in call("getfilelabels", **fields)]

    assert labels() == ["/a", "/a/b", "/ab", "/c"]
    assert labels(name="/a") == ["/a", "/a/b", "/ab"]
    assert labels(name="/a", exact=True) == ["/a", "/a/b"]


def test_snapshots_are_created_found_and_removed(call, status):
    file = add_file(call, "/a", "f")
    a, b, c = (call("createsnapshot", label="/a", name=name) for name in "abc")
    assert a["fileids"] == [file["fileid"]]
    assert status("createsnapshot", label="/a", name="a") == 400
    assert call("getsnapshot", name="a") == call("getsnapshot", snapshotid=a["snapshotid"]) == a
    assert status("getsnapshot") == status("removesnapshot") == 400
    call("removesnapshot", name="a")
    call("removesnapshot", snapshotid=b["snapshotid"])
    assert call("getsnapshots") == [c]
    call("removeallsnapshot")
    assert status("getsnapshot", name="c") == 404


def test_the_ids_of_files_and_snapshots_are_useless_in_another_colony(site, call, foreign):
    file, snapshot = add_file(call, "/a", "f"), call("createsnapshot", label="/a", name="s")
    ids = {"colonyname": "other", "fileid": file["fileid"], "snapshotid": snapshot["snapshotid"]}
    for type in ("getfile", "getsnapshot"):
        assert status_of(site, foreign, type, **ids) == 404
    for type in ("removefile", "removesnapshot", "removeallsnapshot"):
        site.call(foreign, type, **ids)
    assert call("getfile", fileid=file["fileid"]) == [file]
    assert call("getsnapshots") == [snapshot]
