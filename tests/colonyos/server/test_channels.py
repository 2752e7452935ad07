"""Channels."""

import random
from base64 import b64decode, b64encode
from contextlib import closing

import pytest

from support.colonyos.sites import COLONY, connect, server_thread
from support.colonyos.waits import error_of, held_once, lost_history, waiting_site
from support.waiting import eventually, wait_until_set
from velocity.py.colonyos.processes.channel_servers import ChannelServer, claim_channels
from velocity.py.colonyos.server import access
from velocity.py.colonyos.server.messages import channels
from velocity.py.colonyos.server.waiting import channel_logs
from velocity.py.colonyos.server.waiting.channel_logs import Channel, Entry


class Chat:
    """A running process with the channels "chat" and "other"."""

    def __init__(self, site) -> None:
        self.site, self.id = site, site.submit(channels=["chat", "other"])
        self.call, self.fields = site.call, {"processid": self.id, "name": "chat"}
        site.assign()

    def append(self, payload=b"x", sender=None, **fields):
        payload = b64encode(payload).decode() if isinstance(payload, bytes) else payload
        fields = {**self.fields, "payload": payload, **fields}
        return self.call(sender or self.site.user, "channelappend", **fields)

    def read(self, reader=None, **fields):
        return self.call(reader or self.site.executor, "channelread", **self.fields | fields)

    def subscribe(self, **fields):
        return self.site.subscribe(self.site.executor, "subscribechannel", **self.fields | fields)

    def close(self):
        self.call(self.site.executor, "closesuccessful", processid=self.id)


@pytest.fixture
def site(adapter):
    with waiting_site(adapter) as site:
        yield site


@pytest.fixture
def chat(site):
    return Chat(site)


def payloads(entries):
    return [b64decode(each["payload"]) for each in entries]


def test_entries_are_read_by_position(site, chat):
    chat.append(b"b", sequence=20)
    chat.append([99], site.executor, sequence=1, inreplyto=20, payloadtype="end")
    chat.append(b"a", sequence=10)
    first, _, last = entries = chat.read()
    assert payloads(entries) == [b"a", b"b", b"c"]
    assert (first["type"], first["senderid"], "inreplyto" in first) == ("data", site.user.id, False)
    assert (last["type"], last["inreplyto"], last["sequence"]) == ("end", 20, 1)
    assert payloads(chat.read(afterseq=1, limit=1)) == [b"b"]
    assert chat.read(afterseq=-1, limit=2**63 - 1) == entries
    assert chat.read(afterseq=2**63 - 1, limit=2**63 - 1) == chat.read(name="other") == []


def test_the_entries_of_each_sender_are_sorted_by_sequence():
    chance, channel = random.Random(1), Channel()
    entries = [Entry(chance.choice("ab"), chance.randrange(50), size, {}) for size in range(200)]
    for entry in entries:
        channel.add(entry)
    for sender in "ab":
        own = [each for each in channel.by_position if each.sender == sender]
        assert own == sorted(each for each in entries if each.sender == sender)


@pytest.mark.parametrize("payload", ["!", "é", [256], [-1], ["a"], [1.5], [[1]], 5, {}])
def test_a_malformed_payload_is_refused(chat, payload):
    assert error_of(chat.append, payload).status == 400


def test_only_the_initiator_and_the_executor_use_a_declared_channel(site, chat):
    other = site.add_executor("other")
    subscriber = site.socket().subscribe(other, "subscribechannel", **chat.fields)
    for call in (lambda: chat.append(b"", other), lambda: chat.read(other), subscriber.receive):
        assert error_of(call).status == 403
    assert error_of(chat.append, name="absent").status == 404


def test_an_executor_that_lost_the_process_receives_no_more_entries(site, chat):
    subscriber = chat.subscribe()
    site.adapter.unassign(site.adapter.get_process_by_id(chat.id))
    chat.append()
    assert error_of(subscriber.receive).status == 403


def test_a_subscriber_gets_the_backlog_then_each_entry_then_an_empty_frame(chat):
    for payload in (b"a", b"b", b"c"):
        chat.append(payload)
    subscriber = chat.subscribe(afterseq=1)
    assert payloads(subscriber.receive()) == [b"b", b"c"]
    chat.append(b"d")
    chat.append(b"e")
    chat.close()
    assert [payloads(subscriber.receive()) for _ in range(3)] == [[b"d"], [b"e"], []]
    assert subscriber.receive() is None


def test_a_subscription_ends_with_an_empty_frame_at_its_timeout(site, chat):
    subscriber = site.socket().subscribe(site.user, "subscribechannel", timeout=-1, **chat.fields)
    assert (subscriber.receive(), subscriber.receive()) == ([], None)


@pytest.mark.parametrize("how", ["close", "remove", "close unseen"])
def test_channels_are_freed_with_their_process(site, chat, how):
    chat.append()
    assert site.context.channels.size() > 0
    if how == "remove":
        site.adapter.remove_colony_by_name(COLONY)
    elif how == "close":
        chat.close()
    else:
        eventually(lambda: site.context.feeds[0].is_open)
        with lost_history(site):
            chat.close()
    eventually(lambda: not site.context.channels.size() and not site.context.channels._open)
    assert error_of(chat.read).status == 404


def test_an_append_that_races_with_the_end_of_the_process_keeps_nothing(site, chat):
    client = site.connect()
    with held_once(access.Request, "authorize", after=True) as reached:
        client.send(site.user.envelope("channelappend", **chat.fields))
        wait_until_set(reached)
        chat.close()
    assert error_of(client.receive).status == 404
    assert not site.context.channels._open


def test_each_reader_is_told_once_that_a_restart_lost_entries(site, chat):
    chat.append(b"lost")
    with server_thread(site.adapter) as port, closing(connect(port)) as client:
        chat.call = client.call
        chat.append(b"new")
        for reader in (site.user, site.executor):
            assert error_of(chat.read, reader).status == 410
            assert payloads(chat.read(reader)) == [b"new"]


def test_a_node_refuses_channels_that_another_holds(site, chat):
    site.context.channels._server = ChannelServer("here", "run")
    subscriber = chat.subscribe()
    claim_channels(site.adapter, chat.id, ChannelServer("there", "run"))
    for call in (subscriber.receive, chat.read, chat.append):
        error = error_of(call)
        assert (error.status, "'there'" in error.message) == (409, True)


@pytest.mark.parametrize(
    ("module", "limits", "status"),
    [
        (channel_logs, {"ENTRIES_MAX": 2}, 400),
        (channel_logs, {"BURST": 2, "RATE": 0}, 429),
        (channels, {"PAYLOAD_MAX": 2}, 413),
    ],
)
def test_an_entry_beyond_a_limit_is_refused(chat, monkeypatch, module, limits, status):
    for name, value in limits.items():
        monkeypatch.setattr(module, name, value)
    chat.append(b"a")
    chat.append(b"bb")
    assert error_of(chat.append, b"ccc").status == status
    assert payloads(chat.read()) == [b"a", b"bb"]


def test_a_large_backlog_is_delivered_in_parts(chat, monkeypatch):
    monkeypatch.setattr(channels, "READ_MAX", 1)
    monkeypatch.setattr(channels, "FRAME_SIZE", 1)
    chat.append(b"a")
    chat.append(b"b")
    assert "limit" in error_of(chat.read).message
    assert payloads(chat.read(limit=1)) == [b"a"]
    subscriber = chat.subscribe()
    assert [payloads(subscriber.receive()) for _ in range(2)] == [[b"a"], [b"b"]]


def test_a_sender_cannot_take_all_memory(adapter):
    with waiting_site(adapter, channel_bytes_max=40_000) as site:
        first, second = Chat(site), Chat(site)
        first.append(bytes(6000))
        assert error_of(second.append, bytes(6000)).status == 429
        second.append(bytes(6000), site.executor)
        first.close()
        eventually(lambda: first.id not in site.context.channels._open)
        second.append(bytes(6000))
