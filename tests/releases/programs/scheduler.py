"""An embedded scheduler: threads wait on a watch, work is assigned once, and workflows advance."""

import threading

import velocity
from velocity.py.colonyos import (
    WAITING,
    Colony,
    ColonyOSAdapter,
    Conditions,
    Executor,
    FunctionSpec,
    Process,
    WorkflowSpec,
    random_id,
)

db = velocity.open("jobs", storage_mode="persistent")
adapter = ColonyOSAdapter(db)
adapter.add_colony(Colony(colonyid=random_id(), name="jobs"))


def job(name, *args, priority=0, **settings):
    conditions = Conditions(colonyname="jobs", executortype="worker")
    return FunctionSpec(
        funcname=name, args=list(args), priority=priority, conditions=conditions, **settings
    )


class Wakeup:
    def __init__(self):
        self.count, self.changed = 0, threading.Condition()
        self.watch = db["processes"].watch(
            {"state": WAITING, "isassigned": False, "waitforparents": False}
        )
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        for _ in self.watch:
            self.wake()

    def wake(self):
        with self.changed:
            self.count += 1
            self.changed.notify_all()

    def wait(self, seen):
        with self.changed:
            self.changed.wait_for(lambda: self.count > seen)


def work(executor):
    while not stopping.is_set():
        seen = wakeup.count
        process = adapter.assign_process("jobs", executor.executorid)
        if process is None:
            wakeup.wait(seen)
        else:
            done.append(process.spec.args[0] ** 2)
            adapter.close_successful(process.processid, [done[-1]])


for n in range(20):
    adapter.add_process(Process.create(job("square", n, priority=n % 3)))
wakeup, stopping, done, threads = Wakeup(), threading.Event(), [], []
for number in range(3):
    executor = Executor(
        executorid=random_id(), executortype="worker", executorname=f"w{number}", colonyname="jobs"
    )
    adapter.add_executor(executor)
    adapter.approve_executor(executor)
    threads.append(threading.Thread(target=work, args=(executor,)))
    threads[-1].start()
workflow = WorkflowSpec(
    colonyname="jobs",
    functionspecs=[job("square", 30, nodename="first"), job("square", 40, nodename="second")],
)
workflow.functionspecs[1].conditions.dependencies = ["first"]
with db["processgraphs"].watch({"state": {"$gte": 2}}) as ended:
    graph = adapter.add_workflow("jobs", workflow)
    assert ended.next(timeout=30).id
assert adapter.get_process_graph_by_id(graph.processgraphid).state == 2
while adapter.count_waiting_processes() or adapter.count_running_processes():
    threading.Event().wait(0.002)
stopping.set()
wakeup.wake()
for thread in threads:
    thread.join()
wakeup.watch.close()
wakeup.thread.join()
assert sorted(done) == [n * n for n in range(20)] + [900, 1600]
adapter.close()
assert not db.closed
db.close()
