"""Huey without a server: a task, a delayed task and a chord, run by a consumer process.

Run: python examples/huey_tasks.py
It requires pip install ".[huey]", and creates the directory huey-data.
"""

import subprocess
import sys

from huey import chord

from velocity.huey import VelocityHuey

huey = VelocityHuey("example", url="velocity://./huey-data")


@huey.task()
def add(a, b):
    return a + b


@huey.task()
def total(numbers):
    return sum(numbers)


def main():
    # An application runs `huey_consumer MODULE.huey` instead.
    with subprocess.Popen([sys.executable, __file__, "consumer"]) as consumer:
        try:
            print(add(1, 2).get(blocking=True))
            print(add.schedule((3, 4), delay=0.5).get(blocking=True))
            print(huey.enqueue(chord([add.s(2, 3), add.s(4, 5)], total)).get(blocking=True))
        finally:
            consumer.terminate()


if __name__ == "__main__":
    if sys.argv[1:] == ["consumer"]:
        huey.create_consumer(workers=2).run()
    else:
        main()
