"""Messages about the server, colonies, users and locations."""

import pytest

from bench.colonyos.client import Identity
from support.colonyos.sites import COLONY, spec, status_of


def test_the_server_describes_itself(site):
    version = site.call(Identity(), "version")
    assert version["msgtype"] == "versionmsg"
    assert version["buildversion"].startswith("velocitydb-")
    [backend] = site.call(Identity(), "getserverinfo")["backends"]
    assert (backend["type"], backend["host"], backend["tls"]) == ("http", "127.0.0.1", False)
    cluster = site.call(site.server_owner, "getcluster")
    assert cluster["nodes"] == [cluster["leader"]]


def test_statistics_count_the_server_or_one_colony(site):
    site.add_colony("other")
    site.call(site.add_executor("e", "other"), "submitfuncspec", spec=spec("other"))
    site.add_executor("pending", approved=False)
    site.call(
        site.user, "submitworkflowspec", spec={"colonyname": COLONY, "functionspecs": [spec()]}
    )

    def counts(*arguments, **fields):
        return {name: count for name, count in site.call(*arguments, **fields).items() if count}

    assert counts(site.server_owner, "getstatistics") == {
        "colonies": 2,
        "executors": 3,
        "waitingprocesses": 2,
        "waitingworkflows": 1,
    }
    assert counts(site.user, "getcolonystats", colonyname=COLONY) == {
        "colonies": 1,
        "executors": 2,
        "activeexecutors": 1,
        "waitingprocesses": 1,
        "waitingworkflows": 1,
    }


def test_a_colony_is_added_listed_and_removed(site):
    root, colony = site.server_owner, {"colonyid": Identity().id, "name": "new"}
    own = site.call(site.user, "getcolony", colonyname=COLONY)
    assert own == {"colonyid": site.owner.id, "name": COLONY}
    assert site.call(root, "addcolony", colony=colony) == colony
    for change in ({}, {"name": ""}, {"name": "short", "colonyid": "1"}):
        assert status_of(site, root, "addcolony", colony=colony | change) == 400
    assert site.call(root, "getcolonies") == [own, colony]
    assert site.call(root, "removecolony", colonyname="new") == {}
    assert status_of(site, root, "removecolony", colonyname="new") == 404
    assert site.call(root, "getcolonies") == [own]


def test_a_new_colony_inherits_nothing_from_a_removed_one_with_its_name(site):
    metadata = {"name": "a", "colonyname": COLONY}
    definition = {"metadata": metadata, "spec": {"names": {"kind": "A"}}}
    site.call(site.owner, "addblueprintdefinition", blueprintdefinition=definition)
    site.call(site.user, "addblueprint", blueprint={"kind": "A", "metadata": metadata})
    site.call(site.server_owner, "removecolony", colonyname=COLONY)
    owner = site.add_colony(COLONY)
    assert status_of(site, site.user, "getcolony", colonyname=COLONY) == 403
    assert site.call(owner, "getblueprints", namespace=COLONY) == []
    assert site.call(owner, "getblueprintdefinitions", colonyname=COLONY) == []


@pytest.mark.parametrize(
    ("caller", "field", "privilege"),
    [
        ("server_owner", "serverid", "getcolonies"),
        ("owner", "colonyid", "resumeassignments"),
        ("user", "userid", "getcolony"),
        ("executor", "executorid", "getcolony"),
    ],
)
def test_a_changed_id_moves_the_rights_to_the_new_key(site, caller, field, privilege):
    old, new, type = getattr(site, caller), Identity(), f"change{field}"
    for id in ("", new.id[1:]):
        assert status_of(site, old, type, colonyname=COLONY, **{field: id}) == 400
    assert site.call(old, type, colonyname=COLONY, **{field: new.id})[field] == new.id
    assert status_of(site, old, privilege, colonyname=COLONY) == 403
    assert status_of(site, new, privilege, colonyname=COLONY) == 200


def test_a_member_cannot_change_to_the_id_of_another(site):
    others = site.add_user("other"), site.add_executor("other", approved=False)
    for caller, field in ((site.user, "userid"), (site.executor, "executorid")):
        for other in others:
            fields = {"colonyname": COLONY, field: other.id}
            assert status_of(site, caller, f"change{field}", **fields) == 400


def test_a_user_is_added_found_and_removed(site):
    key, named = Identity(), {"colonyname": COLONY, "name": "ada"}
    user = {**named, "userid": key.id, "email": "ada@example.com", "phone": "1"}
    assert site.call(site.owner, "adduser", user=user) == user
    for change in ({"name": "same id"}, {"userid": Identity().id}):
        assert status_of(site, site.owner, "adduser", user=user | change) == 400
    assert site.call(key, "getuser", **named) == user
    assert site.call(key, "getuserbyid", colonyname=COLONY, userid=key.id) == user
    assert site.call(key, "getusers", colonyname=COLONY)[1:] == [user]
    assert site.call(site.owner, "removeuser", **named) == {}
    assert status_of(site, site.owner, "removeuser", **named) == 404
    assert status_of(site, site.user, "getuserbyid", colonyname=COLONY, userid=key.id) == 404


def test_a_location_is_added_found_and_removed(site):
    named = {"colonyname": COLONY, "name": "Luleå"}
    location = site.call(site.owner, "addlocation", location={**named, "long": 22.1, "lat": 65})
    assert (len(location["locationid"]), location["long"], location["lat"]) == (64, 22.1, 65)
    assert status_of(site, site.owner, "addlocation", location=named) == 400
    assert site.call(site.user, "getlocation", **named) == location
    assert site.call(site.user, "getlocations", colonyname=COLONY) == [location]
    assert site.call(site.owner, "removelocation", **named) == {}
    assert status_of(site, site.user, "getlocation", **named) == 404
