"""Threads and tasks that got their replies together wake one after the other."""

import asyncio
import contextvars
import signal
import threading

import pytest

from support.waiting import join
from velocity._core.waiting import TaskWait, Wait, WakeQueue, wake_tasks


def test_timed_out_thread_does_not_break_the_wake_chain():
    ended = []
    queue = WakeQueue(lambda: ended.append(True))
    impatient, second, third = calls = [Wait() for _ in range(3)]
    queue.wait(impatient, 0)
    queue.wake(calls)
    assert len(queue) == 1, "the second is awake, and the third waits for it"
    queue.wait(second, 0)
    assert ended == [True] and not queue
    assert third.wait(0)


def test_half_of_the_woken_threads_send_first_if_nothing_is_in_flight():
    queue = WakeQueue(lambda: None)
    assert not queue.should_delay(1, in_flight=True), "a single caller is not delayed"
    queue.wake([Wait() for _ in range(5)])
    assert queue.should_delay(3, in_flight=False)
    assert not queue.should_delay(4, in_flight=False)
    assert queue.should_delay(4, in_flight=True), "woken threads may call again"


def test_wait_that_is_ended_twice_returns_once():
    wait = Wait()
    assert not wait.wait(0.001)
    wait.end()
    wait.end()
    assert wait.wait(-1) and not wait.wait(0)
    threading.Thread(target=wait.end).start()
    assert wait.wait(float("inf"))


def test_a_signal_ends_a_wait_only_if_its_handler_raises():
    wait, queue, handled = Wait(), WakeQueue(lambda: None), threading.Semaphore(0)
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
            queue.wait(wait, 60)
    finally:
        done.set()
        join(sender)
        signal.signal(signal.SIGUSR1, before)


@pytest.fixture(params=[asyncio.Task, asyncio.tasks._PyTask], ids=["c", "python"])
def waiting(request):
    """A function that starts a task for each coroutine function, passing it a wait.

    It returns the loop, the waits and the tasks.
    """
    loop = asyncio.new_event_loop()

    def begin(*works):
        waits = [TaskWait(loop) for _ in works]
        tasks = [request.param(work(wait), loop=loop) for work, wait in zip(works, waits)]
        loop.run_until_complete(asyncio.sleep(0))
        return loop, waits, tasks

    yield begin
    loop.close()


def current_task():
    """Tasks of the pure Python implementation have a registry of their own."""
    return asyncio.current_task() or asyncio.tasks._py_current_task()


async def wait_for(wait):
    await wait


def test_each_task_resumes_in_its_own_context(waiting):
    own = contextvars.ContextVar("own")

    async def work(wait):
        own.set(wait)
        await wait
        return own.get(None), current_task()

    loop, waits, tasks = waiting(work, work, work)
    assert not any(task.done() for task in tasks)
    loop.set_exception_handler(lambda *_: loop.stop())
    # No task awaits the first wait.
    threading.Thread(target=wake_tasks, args=(loop, [TaskWait(loop), *waits])).start()
    assert loop.run_until_complete(asyncio.gather(*tasks)) == list(zip(waits, tasks))


def test_task_is_cancelled_before_or_during_its_wakeup(waiting):
    async def cancel_the_next(wait):
        await wait
        tasks[2].cancel()

    async def expect_cancellation(wait):
        with pytest.raises(asyncio.CancelledError, match="too late"):
            await wait

    loop, waits, tasks = waiting(expect_cancellation, cancel_the_next, wait_for, wait_for)
    tasks[0].cancel("too late")
    loop.run_until_complete(tasks[0])
    wake_tasks(loop, waits)
    loop.run_until_complete(asyncio.wait(tasks))
    assert [task.cancelled() for task in tasks] == [False, False, True, False]


def test_a_task_that_ends_the_loop_leaves_the_others_for_its_next_run(waiting):
    async def leave(wait):
        await wait
        raise SystemExit

    loop, waits, (leaving, other) = waiting(leave, wait_for)
    wake_tasks(loop, waits)
    with pytest.raises(SystemExit):
        loop.run_forever()
    assert leaving.exception() and not other.done()  # no deadline: exception() does not wait
    loop.run_until_complete(other)
