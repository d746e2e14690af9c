"""`POST /runs` on `osp serve`, which also executes the tasks. One connection, one request at a time."""

import http.client
import socket
import subprocess
import sys
import time

from workload.turns import Samples, during_turn, serve

from tasks.harness import (
    OSP,
    PAUSE_S,
    SUBJECT,
    check_workers,
    ms_since,
    now,
    prepare,
    start_worker,
    tasks_begun,
    wait_for,
)

HOST = "127.0.0.1"
START = b'{"workflow": "job", "input": {"number": 1}}'


def osp(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, OSP, *arguments], text=True).strip()


def start_server() -> int:
    """Return its port, once it listens."""
    with socket.create_server((HOST, 0)) as free:
        port = free.getsockname()[1]
    start_worker([OSP, "serve", f"tasks.{SUBJECT}", "--port", str(port)])
    while True:
        try:
            socket.create_connection((HOST, port)).close()
            return port
        except ConnectionRefusedError:
            check_workers()
            time.sleep(0.1)


def main() -> None:
    prepare()
    osp("user", "add", "shop", "--role", "operator")
    token = osp("token", "create", "--user", "shop")
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    connection = http.client.HTTPConnection(HOST, start_server())

    def start_ms() -> float:
        earlier = tasks_begun()
        began = now()
        connection.request("POST", "/api/v1/runs", START, headers)
        response = connection.getresponse()
        body = response.read()
        took_ms = ms_since(began)
        if response.status != http.HTTPStatus.CREATED:
            raise RuntimeError(f"the server answered {response.status}: {body!r}")
        time.sleep(PAUSE_S)
        wait_for(earlier + 1, PAUSE_S)
        return took_ms

    def starts() -> Samples:
        _, *times_ms = [start_ms() for _ in during_turn(at_least=4)]
        connection.close()  # or the server may, between turns; the first start of a turn connects again
        return {"start": times_ms}

    starts()
    serve([starts], {})


main()
