"""The process that enqueues an application's tasks. It replies to each line of its input.

`FIRST COUNT PAUSE` enqueues tasks with consecutive numbers, with a pause in seconds after each.
`result` reports the result of the last one.
"""

import sys
import time
from importlib import import_module


def main() -> None:
    app, last = import_module(sys.argv[1]), None
    for line in sys.stdin:
        if line == "result\n":
            print(app.result(last), flush=True)
            continue
        first, count, pause = line.split()
        for number in range(int(first), int(first) + int(count)):
            last = app.enqueue(number)
            if float(pause):
                time.sleep(float(pause))
        print("enqueued", flush=True)


if __name__ == "__main__":
    main()
