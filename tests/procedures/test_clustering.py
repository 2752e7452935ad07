"""The procedures of clustering.md, and the completeness of the tests of the guide."""

import json
import re

import pytest

import velocity
from support.cluster.deployment import retried
from support.cluster.guide import ORDERS, commands
from support.manual import ROOT, read_page


@pytest.mark.parametrize("page", ["cluster-deployment", "cluster-maintenance", "cluster-recovery"])
def test_every_section_with_commands_has_a_test(page):
    files = [*ROOT.glob("tests/procedures/*.py"), ROOT / "tests/support/cluster/guide.py"]
    sources = "".join(path.read_text() for path in files)
    headings = re.findall(r"^##+ (.*)", read_page(f"docs/operations/{page}.md"), re.MULTILINE)
    assert [each for each in headings if commands(page, each) and f'"{each}")' not in sources] == []


@pytest.mark.slow
def test_outage_of_a_majority(site):
    site.start()
    site.verify()
    leader, followers = site.leader(), site.followers()
    with site.connect(leader, timeout=3) as db:
        notes = retried(lambda: db["notes"])
        site.kill(*followers)
        with pytest.raises(velocity.UnavailableError) as failed:
            notes.put("doubtful", {})
        assert db["orders"].count(consistency="local") == ORDERS
        position = json.loads(site.administer(leader, "position", "--json").stdout)
        assert position["index"] > site.log_start(leader)
        site.start(*followers)
        retried(lambda: db.cluster.settle(failed.value))
        settled = retried(lambda: list(notes))
    site.verify(*settled)


@pytest.mark.slow
def test_learner_replaces_a_silent_voter(site):
    site.start()
    site.verify()
    site.start("n4")
    site.kill("n1")
    assert site.wait_for_voters(3) == ["n2", "n3", "n4"]
    site.kill("n2")
    site.note("after")
