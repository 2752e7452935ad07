"""Lists the Python functions that a call runs."""

import sys


def python_calls(call):
    calls = []
    sys.setprofile(lambda frame, event, _: event == "call" and calls.append(frame.f_code.co_name))
    try:
        call()
    finally:
        sys.setprofile(None)
    return calls
