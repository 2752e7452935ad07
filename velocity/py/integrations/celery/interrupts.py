"""Keeps a forwarded copy of Ctrl-C from turning a worker's warm shutdown into a cold one."""

import signal
import threading
from typing import Any

from velocity.py.integrations.celery import framework
from velocity.py.runtime.stop_signals import StopRequests


def ignore_copies_of_sigint(sender: Any, **details: object) -> None:
    """It receives the signal `worker_ready`. Celery's handler of SIGTERM is already idempotent."""
    if threading.current_thread() is not threading.main_thread():
        return
    requests = StopRequests()

    def on_sigint(worker: Any) -> None:
        if requests.add(signal.SIGINT) and requests.count > 1:
            framework.begin_cold_shutdown(worker)

    framework.replace_sigint_callback(sender.controller, on_sigint)
