"""Lists the Python functions that a call runs."""

import gc
import sys


def python_calls(call):
    """The garbage collector is paused, since it would run the finalizers of earlier tests."""
    calls, was_enabled = [], gc.isenabled()
    gc.disable()
    sys.setprofile(lambda frame, event, _: event == "call" and calls.append(frame.f_code.co_name))
    try:
        call()
    finally:
        sys.setprofile(None)
        if was_enabled:
            gc.enable()
    return calls
