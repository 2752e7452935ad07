"""The checks and rules that run for every entry."""

import pytest

from support.cluster.scenarios import Stage
from velocity.py.cluster.raft.messages import Kind, append_entries, pack, unpack
from velocity.py.tools.simulation.disks import REQUEST

VALID = {**append_entries(1, 1, 1, 1), "echo": [1, 0.5], "checksum": [1, 2], "until": [1, 0.5]}


@pytest.mark.parametrize(
    "change",
    [
        {"type": "unknown"},
        {"type": Kind.APPEND_RESPONSE},
        {"term": True},
        {"term": None},
        {"busy": 1},
        {"echo": [1]},
        {"until": [1, "2"]},
        {"checksum": [1, 2.0]},
        {"entries": [["text", 2, 1]]},
        {"replica": {}},
    ],
    ids=str,
)
def test_a_malformed_message_is_rejected_after_a_similar_valid_one(change):
    assert unpack(pack(VALID)) == VALID
    with pytest.raises(ValueError, match=r"must be|unknown message type"):
        unpack(pack(VALID | change))


@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_a_step_commits_only_with_a_majority_for_an_entry_of_its_term(size):
    world = Stage(size, 1)
    world.begin()
    site = world.lead("n1")
    world.go(0.2)
    node, committed = site.node, site.node.commit_index
    voters = [name for name in world.sites if name != "n1"][: size // 2]
    world.severed = world.links(["n1"], world.sites)
    node.propose(REQUEST.pack(1, 1, 1, 1))
    node.step_down()
    node.election.forced = True
    world.stand(site)
    for name in voters:
        node.receive(name, {"type": Kind.VOTE_GRANTED, "term": node.term})
    assert node.is_leader and node.log.last_index == committed + 2

    ack = {"type": Kind.APPEND_RESPONSE, "term": node.term, "reset": False, "success": True}
    for index in (committed + 1, committed + 2):
        for name in voters:
            assert node.commit_index == committed
            node.receive(name, {**ack, "next_node_idx": index + 1, "echo": (0, 0.0)})
            node.step()
    assert node.commit_index == committed + 2
