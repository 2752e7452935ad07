"""The FastAPI example passes `mypy --strict`, and runs with two uvicorn workers."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import velocity
from support.processes.programs import Program
from support.waiting import DEADLINE, eventually

pytest.importorskip("fastapi")

pytestmark = pytest.mark.slow

ROOT = Path(velocity.__file__).parents[1]
EXAMPLES = Path(__file__).parents[2] / "examples"
ORDERS = 20
ITEMS = [
    {"product": "https://example.com/tea", "price": "4.10", "quantity": 3},
    {"product": "https://example.com/pot", "price": "20.00", "quantity": 1},
]


@contextlib.contextmanager
def service(directory):
    """Yield a client, once both workers have started. They must then shut down without errors."""
    httpx = pytest.importorskip("httpx")
    pytest.importorskip("uvicorn")
    log = directory / "uvicorn.log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("w") as output:
        command = [sys.executable, "-m", "uvicorn", "fastapi_service.app:app", "--workers=2"]
        command += [f"--fd={listener.fileno()}", f"--timeout-worker-healthcheck={int(DEADLINE)}"]
        paths = os.pathsep.join(map(str, (ROOT, EXAMPLES)))
        server = Program(
            [*command, "--no-access-log"],
            env=os.environ | {"PYTHONPATH": paths, "SHOP_DATA_DIR": str(directory / "data")},
            pass_fds=[listener.fileno()],
            stderr=output,
            start_new_session=True,
        )
        try:
            eventually(lambda: log.read_text().count("Application startup complete") == 2)
            url = f"http://127.0.0.1:{listener.getsockname()[1]}"
            fresh = httpx.Limits(max_keepalive_connections=0)  # any worker may get each request
            with httpx.Client(
                base_url=url, timeout=DEADLINE, limits=fresh, trust_env=False
            ) as http:
                yield http
            server.terminate()
            server.wait(DEADLINE)
            assert log.read_text().count("Application shutdown complete") == 2, log.read_text()
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(server.pid, signal.SIGKILL)
            server.wait(DEADLINE)


@pytest.mark.races("examples/fastapi_service")
def test_each_order_is_billed_and_shipped_once(tmp_path):
    with service(tmp_path) as http, ThreadPoolExecutor(4) as threads:

        def place(_):
            response = http.post("/orders", json={"customer": "ada", "items": ITEMS})
            assert response.status_code == 201, response.text
            return response.json()["id"]

        def listed():
            return http.get("/orders", params={"customer": "ada", "limit": 100}).json()

        ids = list(threads.map(place, range(ORDERS)))
        eventually(lambda: [order["state"] for order in listed()] == ["invoiced"] * ORDERS)
        for id in ids:
            assert http.get(f"/orders/{id}/invoice").json() == {"order_id": id, "total": "32.30"}
        order = http.get(f"/orders/{ids[0]}").json()
        assert (order["id"], order["version"], order["items"]) == (ids[0], 2, ITEMS)

        shipments = list(threads.map(lambda _: http.post("/shipments"), range(ORDERS + 2)))
        assert sorted(each.status_code for each in shipments) == [200] * ORDERS + [404] * 2
        assert sorted(each.json()["id"] for each in shipments if each.is_success) == sorted(ids)

        assert http.get(f"/orders/{'0' * 26}").status_code == 404
        assert http.post("/orders", json={"customer": "ada", "items": []}).status_code == 422

    with velocity.open(tmp_path / "data", create=False) as db:
        assert [order.version for order in db["orders"].scan()] == [3] * ORDERS
        assert len(db["invoices"]) == ORDERS and not any(db.queue("billing").counts().values())


def test_example_passes_mypy_strict():
    pytest.importorskip("mypy")
    command = [sys.executable, "-m", "mypy", "--config-file=", "--strict"]
    command.append(str(EXAMPLES / "fastapi_service"))
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stdout
