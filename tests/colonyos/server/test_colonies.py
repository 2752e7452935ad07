"""Messages about colonies."""

from __future__ import annotations

from support.colonyos.sites import COLONY


def test_a_member_reads_its_colony(site):
    colony = site.call(site.user, "getcolony", colonyname=COLONY)
    assert colony == {"colonyid": site.owner.id, "name": COLONY}
