"""Subscriptions to processes, and the limits of WebSockets."""

import socket
from contextlib import ExitStack
from functools import partial

import pytest
from websocket import ABNF, WebSocketBadStatusException

from support.colonyos.sites import COLONY, TYPE, spec
from support.colonyos.waits import Socket, error_of, held_once, lost_history, waiting_site
from support.waiting import eventually, repeat_until, wait_until_set
from velocity.colonyos import RUNNING, SUCCESS, WAITING, FunctionSpec, Process
from velocity.py.colonyos.server import access, websocket, websocket_stream
from velocity.py.colonyos.server.messages import subscriptions as handlers
from velocity.py.colonyos.server.waiting import subscriptions

TOPIC = {"colonyname": COLONY, "executortype": TYPE, "state": WAITING}


@pytest.fixture
def site(adapter):
    with waiting_site(adapter) as site:
        yield site


def finish(site):
    site.call(site.executor, "closesuccessful", processid=site.assign()["processid"])


def test_all_subscribers_receive_the_processes_of_their_colony_type_and_state(site):
    site.add_colony("other")
    stranger = site.add_user("user", "other")
    sockets = [
        site.subscribe(each, "subscribeprocesses", **TOPIC) for each in (site.user, site.executor)
    ]
    site.call(stranger, "submitfuncspec", spec=spec("other"))
    site.submit(executortype="other")
    first = site.submit(env={"k": "v"})
    finish(site)
    second = site.submit()
    for each in sockets:
        process = each.receive()
        assert (process["processid"], process["state"]) == (first, WAITING)
        assert process["spec"]["env"] == {"k": "v"}
        assert each.receive()["processid"] == second


def test_a_change_within_a_state_is_not_reported(site):
    ids = [site.submit(), site.submit()]
    sockets = site.subscribe(site.user, "subscribeprocesses", **TOPIC | {"state": RUNNING})
    one = site.subscribe(site.user, "subscribeprocess", processid=ids[0], state=RUNNING)
    site.assign()
    site.call(site.executor, "setoutput", processid=ids[0], out=[1])
    site.assign()
    site.adapter.remove_process_by_id(ids[0])
    assert [sockets.receive()["processid"] for _ in ids] == ids
    assert one.receive()["state"] == RUNNING
    assert error_of(one.receive).status == 404


def test_a_child_is_reported_as_waiting_when_it_is_released(site):
    subscriber = site.subscribe(site.user, "subscribeprocesses", **TOPIC)
    specs = [spec(nodename="a"), spec(nodename="b", conditions={"dependencies": ["a"]})]
    site.call(site.user, "submitworkflowspec", spec={"colonyname": COLONY, "functionspecs": specs})
    site.submit(nodename="c")
    finish(site)
    assert [subscriber.receive()["spec"]["nodename"] for _ in range(3)] == ["a", "c", "b"]


def test_only_members_subscribe_and_stay_subscribed(site):
    site.add_colony("other")
    stranger, id = site.add_user("user", "other"), site.submit()
    for type in ("subscribeprocess", "subscribeprocesses"):
        refused = site.socket().subscribe(stranger, type, processid=id, **TOPIC)
        assert (error_of(refused.receive).status, refused.receive()) == (403, None)
    subscriber = site.subscribe(site.add_user("leaving"), "subscribeprocesses", **TOPIC)
    site.adapter.remove_user_by_name(COLONY, "leaving")
    site.submit()
    assert error_of(subscriber.receive).status == 403


@pytest.mark.parametrize("timeout", [0, -(2**63)])
def test_a_process_in_the_state_is_sent_at_once_and_the_timeout_closes_the_socket(site, timeout):
    fields = {"processid": site.submit(), "state": WAITING, "timeout": timeout}
    subscriber = site.socket().subscribe(site.user, "subscribeprocess", **fields)
    assert (subscriber.receive()["state"], subscriber.receive()) == (WAITING, None)


@pytest.mark.parametrize("is_watching", [False, True])
def test_a_transition_before_the_registration_is_not_missed(site, is_watching):
    id = site.submit()
    if is_watching:
        witness = site.subscribe(site.user, "subscribeprocesses", **TOPIC | {"state": SUCCESS})
    with held_once(access.Request, "authorize", after=True) as reached:
        subscriber = site.socket()
        subscriber.subscribe(site.user, "subscribeprocess", processid=id, state=SUCCESS)
        wait_until_set(reached)
        finish(site)
        assert not is_watching or witness.receive()
    assert subscriber.receive()["state"] == SUCCESS


def test_lost_history_is_made_up_for_or_reported(site):
    one = site.subscribe(site.user, "subscribeprocess", processid=site.submit(), state=SUCCESS)
    many = site.subscribe(site.user, "subscribeprocesses", **TOPIC | {"state": SUCCESS})
    with lost_history(site):
        finish(site)
    assert one.receive()["state"] == SUCCESS
    assert error_of(many.receive).status == 503


def test_a_subscriber_that_falls_behind_is_told(site, monkeypatch):
    monkeypatch.setattr(subscriptions, "QUEUED_MAX", 2)
    subscriber = site.subscribe(site.user, "subscribeprocesses", **TOPIC)
    ((queue,),) = site.context.subscriptions._by_topic.values()
    with held_once(handlers, "_prepare", after=False) as reached:
        ids = [site.submit()]
        wait_until_set(reached)
        ids += [site.submit() for _ in range(3)]
        eventually(lambda: queue.error)
    assert [subscriber.receive()["processid"] for _ in range(3)] == ids[:3]
    assert error_of(subscriber.receive).status == 429


def test_a_client_that_does_not_read_is_disconnected(site):
    small = {"sockopt": [(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)]}
    site.subscribe(site.user, "subscribeprocesses", site.socket(**small), **TOPIC)
    settings = site.context.settings
    object.__setattr__(settings, "request_timeout", 0.05)
    process = Process.create(FunctionSpec.read(spec(args=["x" * 2**20]), True))
    for _ in repeat_until(lambda: not len(site.context.subscribers)):
        process.processid = ""
        site.adapter.add_process(process)
        eventually(lambda: not any(each.queue for each in queues(site)))


def queues(site):
    topics = site.context.subscriptions._by_topic
    return site.on_loop(lambda: [each for group in topics.values() for each in group])


def test_a_waiting_client_is_pinged_until_its_process_ends(site, monkeypatch):
    monkeypatch.setattr(websocket_stream, "PING_INTERVAL", 0.01)
    client = site.subscribe(site.user, "subscribeprocess", processid=site.submit(), state=SUCCESS)
    for _ in range(3):
        eventually(lambda: client.raw.recv_data(control_frame=True)[0] == ABNF.OPCODE_PING)
    finish(site)
    assert client.receive()["state"] == SUCCESS


def test_a_client_that_never_answers_gets_one_ping_and_stays_subscribed(site, monkeypatch):
    monkeypatch.setattr(websocket_stream, "PING_INTERVAL", 0.01)
    client = site.subscribe(site.user, "subscribeprocess", processid=site.submit(), state=SUCCESS)
    opcodes = [client.raw.recv_frame().opcode for _ in range(10)]
    assert opcodes == [ABNF.OPCODE_PING] + [ABNF.OPCODE_PONG] * 9
    finish(site)
    assert client.receive()["state"] == SUCCESS


def test_a_client_that_reads_only_after_the_close_gets_its_process(adapter, monkeypatch):
    monkeypatch.setattr(websocket_stream, "PING_INTERVAL", 0.01)
    with ExitStack() as cleanup:
        with waiting_site(adapter) as site:
            client = Socket(site.port)
            cleanup.callback(client.raw.shutdown)
            wanted = {"processid": site.submit(), "state": SUCCESS}
            site.subscribe(site.user, "subscribeprocess", client, **wanted)
            unread = partial(client.raw.sock.recv, 1 << 20, socket.MSG_PEEK)
            eventually(lambda: len(unread()) >= 20)
            finish(site)
            eventually(lambda: b"payload" in unread())
        assert client.receive()["state"] == SUCCESS


def test_large_frames_are_limited_in_total(adapter):
    with waiting_site(adapter, bodies_max=100_000) as site:
        subscriber = site.subscribe(site.user, "subscribeprocesses", **TOPIC)
        adapter.add_process(Process.create(FunctionSpec.read(spec(args=["x" * 100_000]), True)))
        assert error_of(subscriber.receive).status == 503


def test_a_socket_carries_several_subscriptions_up_to_a_limit(site, monkeypatch):
    monkeypatch.setattr(websocket, "SUBSCRIPTIONS_MAX", 2)
    shared = site.subscribe(site.user, "subscribeprocesses", **TOPIC)
    site.subscribe(site.user, "subscribeprocesses", shared, **TOPIC | {"state": RUNNING})
    site.submit()
    site.assign()
    assert {shared.receive()["state"] for _ in range(2)} == {WAITING, RUNNING}
    shared.subscribe(site.user, "subscribeprocesses", **TOPIC)
    assert (error_of(shared.receive).status, shared.receive()) == (429, None)
    eventually(lambda: not len(site.context.subscribers))


def test_subscriptions_are_limited_until_their_socket_closes(adapter):
    with waiting_site(adapter, subscriptions_max=4) as site:
        first = site.subscribe(site.user, "subscribeprocesses", **TOPIC)
        refused = site.socket().subscribe(site.user, "subscribeprocesses", **TOPIC)
        assert error_of(refused.receive).status == 429
        first.raw.shutdown()
        eventually(lambda: not len(site.context.subscribers))
        site.subscribe(site.user, "subscribeprocesses", **TOPIC)


def test_sockets_without_a_request_are_limited_in_number_and_time(adapter):
    with waiting_site(adapter, new_sockets_max=1) as site:
        silent = site.socket()
        with pytest.raises(WebSocketBadStatusException, match="429"):
            site.socket()
        (wait,) = site.context.new_sockets._callers
        site.on_loop(wait.end)  # as its timer does
        assert (error_of(silent.receive).status, silent.receive()) == (408, None)


@pytest.mark.parametrize("frame", [b"", b"\xff", b"[]", b'{"payloadtype": "versionmsg"}'])
def test_a_malformed_frame_gets_an_error_and_closes_the_socket(site, frame):
    client = site.socket()
    client.raw.send_binary(frame)
    assert (error_of(client.receive).status, client.receive()) == (400, None)


def test_a_frame_that_is_too_large_closes_the_socket(site):
    client = site.socket()
    client.raw.sock.sendall(b"\x81\xfe" + (websocket.FRAME_MAX + 1).to_bytes(2, "big") + bytes(4))
    assert client.raw.recv_data()[1][:2] == (1009).to_bytes(2, "big")


@pytest.mark.parametrize("key", [None, "é"])
def test_a_request_without_a_valid_handshake_is_refused(site, key):
    client = site.connect()
    upgrade = {"Upgrade": "websocket", "Connection": "upgrade", "Sec-WebSocket-Version": "13"}
    headers = {**upgrade, "Sec-WebSocket-Key": key} if key else {}
    client.connection.request("GET", "/pubsub", headers=headers)
    assert error_of(client.receive).status == 400


def test_a_shutdown_ends_subscriptions_and_silent_sockets(site):
    subscriber, silent = site.subscribe(site.user, "subscribeprocesses", **TOPIC), site.socket()
    site.on_loop(site.context.stop_waiting)
    assert error_of(subscriber.receive).status == 503
    assert (subscriber.receive(), silent.receive()) == (None, None)
