"""The FastAPI example passes `mypy --strict`, and runs with two uvicorn workers."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from decimal import Decimal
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
        assert db["invoices"].distinct("total") == [Decimal("32.30")]
        assert len(db["invoices"]) == ORDERS and not any(db.queue("billing").counts().values())


def test_patch_changes_only_the_given_fields(tmp_path):
    with service(tmp_path) as http:
        new = {"customer": "ada", "items": ITEMS, "note": "ring twice"}
        url = f"/orders/{http.post('/orders', json=new).json()['id']}"

        def patched(**fields):
            order = http.patch(url, json=fields).raise_for_status().json()
            return order["customer"], order["note"], order["items"]

        for invalid in ({"customer": None}, {"customer": ""}, {"state": "shipped"}):
            assert http.patch(url, json=invalid).status_code == 422
        assert patched() == ("ada", "ring twice", ITEMS)
        assert patched(customer="bob") == ("bob", "ring twice", ITEMS)
        assert patched(note=None) == ("bob", None, ITEMS)
        assert len(http.get("/orders", params={"customer": "bob"}).json()) == 1
        assert http.patch(f"/orders/{'0' * 26}", json={"note": "x"}).status_code == 404


def test_revenue_is_exact_and_by_month(tmp_path):
    items = [item | {"price": Decimal(item["price"])} for item in ITEMS]
    states = {
        "2020-01-01T00:00+00:00": "shipped",
        "2020-03-01T00:00+00:00": "invoiced",
        "2020-03-02T00:00+00:00": "placed",
        "2020-03-31T23:59+00:00": "shipped",
        "2020-04-01T01:00+02:00": "shipped",
        "2021-01-01T00:00+00:00": "shipped",
    }
    with velocity.open(tmp_path / "data") as db:
        db.create_collection("orders").add_many(
            {
                "customer": "ada",
                "items": items,
                "state": state,
                "placed": datetime.fromisoformat(at),
            }
            for at, state in states.items()
        )
    with service(tmp_path) as http:
        assert http.get("/revenue/2020").json() == [
            {"month": "2020-01", "total": "32.30"},
            {"month": "2020-03", "total": "96.90"},
        ]
        assert http.get("/revenue/2019").json() == []
        assert http.get("/revenue/0").status_code == 422


def test_example_passes_mypy_strict():
    pytest.importorskip("mypy")
    command = [sys.executable, "-m", "mypy", "--config-file=", "--strict"]
    command.append("--follow-imports=silent")  # as for an installed package
    command.append(str(EXAMPLES / "fastapi_service"))
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stdout
