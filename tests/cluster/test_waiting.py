"""Threads that got their replies together wake one after the other."""

import signal
import threading

import pytest

from velocity._core.waiting import Line, Wait


def test_a_thread_that_gave_up_does_not_end_the_line():
    ended = []
    line = Line(lambda: ended.append(True))
    impatient, second, third = calls = [Wait() for _ in range(3)]
    line.wait(impatient, 0)
    line.wake(calls)
    assert len(line) == 1, "the second is awake, and the third waits for it"
    line.wait(second, 0)
    assert ended == [True] and not line
    assert third.wait(0)


def test_half_go_first_when_nobody_is_under_way():
    line = Line(lambda: None)
    assert not line.holds_back(1, underway=True), "who is alone waits for nobody"
    line.wake([Wait() for _ in range(5)])
    assert line.holds_back(3, underway=False)
    assert not line.holds_back(4, underway=False)
    assert line.holds_back(4, underway=True), "those who are awake may call again"


def test_a_wait_that_ends_twice_is_over_once():
    wait = Wait()
    assert not wait.wait(0.001)
    wait.end()
    wait.end()
    assert wait.wait(-1) and not wait.wait(0)
    threading.Thread(target=wait.end).start()
    assert wait.wait(float("inf"))


def test_a_signal_ends_a_wait_only_if_its_handler_raises():
    wait, line, handled = Wait(), Line(lambda: None), threading.Semaphore(0)
    main, done = threading.get_ident(), threading.Event()
    acts = [lambda: None, lambda: None, lambda: 1 / 0]

    def handle(*_):
        if acts:
            handled.release()
            acts.pop(0)()

    def send():
        started.wait(-1)
        while not done.is_set():
            signal.pthread_kill(main, signal.SIGUSR1)
            handled.acquire(timeout=0.01)

    started, sender = Wait(), threading.Thread(target=send)
    before = signal.signal(signal.SIGUSR1, handle)
    sender.start()
    try:
        with pytest.raises(ZeroDivisionError):
            started.end()
            line.wait(wait, 60)
    finally:
        done.set()
        sender.join()
        signal.signal(signal.SIGUSR1, before)
