"""Load on one server: open streams, runs that start, reads between them, and votes in a browser.

python benchmarks/server/load.py [--seconds 60] [--streams 200] [--rate 50] [--votes 30] [--dir DIRECTORY] [--write]

Three processes share the cores: the server with its workers, this script, and the reader of the streams.
"""

import argparse
import asyncio
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parent.parent))

import httpx2
from server.streams import Stream, StreamReader
from suite import machine, report
from suite.page import provenance, publish
from suite.places import PAGE

from osprotocol import connect
from osprotocol._services.services import Services

FLOW = Path(__file__).with_name("flow.py")
STREAMS_A_PERSON = 6


@dataclass
class Figures:
    """What was measured."""

    reads_ms: list[float] = field(default_factory=list)
    starts_ms: list[float] = field(default_factory=list)
    memory_mb: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    runs: list[str] = field(default_factory=list)
    votes_ms: list[float] = field(default_factory=list)
    cpu_s_by_process: dict[str, float] = field(default_factory=dict)


def main() -> int:
    """Measure; 1 when a stream missed something."""
    options = argparse.ArgumentParser()
    options.add_argument("--seconds", type=int, default=60)
    options.add_argument("--streams", type=int, default=200)
    options.add_argument("--rate", type=int, default=50)
    options.add_argument("--votes", type=int, default=30)
    options.add_argument("--dir", type=Path, default=Path(".bench"))
    options.add_argument("--write", action="store_true", help="replace the table in docs/performance.md")
    given = options.parse_args()
    given.dir.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="server-", dir=given.dir)).resolve()
    try:
        return asyncio.run(measure(given, folder))
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def make_tokens(database: Path, people: int) -> list[str]:
    """One token for each of so many people, who may do everything."""
    tokens = []
    async with connect(database, worker=False) as client:
        services = Services(client._engine.database)
        for number in range(people):
            await services.users.add(f"person{number}", ("operator", "approver"), by="benchmark")
            _, secret = await services.tokens.add(
                f"person{number}", "benchmark", ("operator", "approver"), by="benchmark"
            )
            tokens.append(secret)
    return tokens


async def measure(given: argparse.Namespace, folder: Path) -> int:
    """Start the server, load it, and print the figures."""
    hardware = machine.describe(folder)
    began = datetime.now(UTC)
    database = folder / "runs.db"
    tokens = await make_tokens(database, -(-given.streams // STREAMS_A_PERSON) + 1)
    environment = {**os.environ, "OSP_BENCH_STEP": str(folder / "steps")}
    (folder / "steps").touch()
    command = [str(Path(sys.executable).with_name("osp")), "--db", str(database), "serve", "--port", "0", str(FLOW)]
    log = (folder / "server.log").open("wb")
    server = subprocess.Popen(command, env=environment, stdout=log, stderr=log, cwd=folder)  # noqa: ASYNC220
    try:
        address = await find_address(folder / "server.log", server)
        stream_tokens = [tokens[number // STREAMS_A_PERSON] for number in range(given.streams)]
        with StreamReader(int(address.rpartition(":")[2]), stream_tokens) as reader:
            figures = await load(given, address, tokens[-1], server.pid, reader)
            streams = reader.streams()
        if given.votes:
            figures.votes_ms = await vote_in_browser(address, tokens[-1], database, folder, given.votes)
    finally:
        server.terminate()
        server.wait(30)
    facts = f"{given.rate} starts a second for {given.seconds} s beside {given.streams} live streams"
    facts, tables = f"{facts}, {provenance(began)}", table(figures, streams)
    print(f"{facts}. {hardware}.\n\n{tables}")
    if given.write:
        publish(PAGE, "server", title="A server under load", facts=facts, machine=hardware, tables=tables)
    errors = figures.errors + [stream.error for stream in streams if stream.error]
    for error in errors[:5]:
        print(f"FAILED: {error}")
    return 1 if errors or count_incomplete(streams) else 0


def count_incomplete(streams: list[Stream]) -> int:
    """The streams that had a gap, were reset or ended early."""
    last = max(stream.last for stream in streams)
    return sum(bool(stream.gaps or stream.resets or stream.last != last) for stream in streams)


async def find_address(log: Path, server: subprocess.Popen[bytes]) -> str:
    """The address that the server printed."""
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline and server.poll() is None:
        found = re.search(r"http://127\.0\.0\.1:\d+", log.read_text())
        if found:
            with contextlib.suppress(httpx2.HTTPError):
                async with httpx2.AsyncClient() as client:
                    if (await client.get(f"{found[0]}/readyz")).status_code == 200:
                        return found[0]
        await asyncio.sleep(0.1)
    raise SystemExit(f"the server did not start:\n{log.read_text()}")


async def load(given: argparse.Namespace, address: str, token: str, pid: int, reader: StreamReader) -> Figures:
    """Once the streams are open, start runs at the rate, and read runs meanwhile."""
    figures = Figures()
    while not all(stream.is_open or stream.error for stream in reader.streams()):  # noqa: ASYNC110 - another process
        await asyncio.sleep(0.1)
    pid_by_process = {"server": pid, "load generator": os.getpid(), "stream reader": reader.process.pid}
    headers = {"Authorization": f"Bearer {token}"}
    async with httpx2.AsyncClient(base_url=address, headers=headers, timeout=30) as client:
        before = {process: cpu_s(its_pid) for process, its_pid in pid_by_process.items()}
        until = time.monotonic() + given.seconds
        watchers = [
            asyncio.create_task(read_runs(client, figures, until)),
            asyncio.create_task(watch_memory(pid, figures, until)),
        ]
        began = time.perf_counter()
        async with asyncio.TaskGroup() as starts:
            for number in range(given.seconds * given.rate):
                due_at = began + number / given.rate
                await asyncio.sleep(due_at - time.perf_counter())
                starts.create_task(start_run(client, figures, due_at))
        for process, its_pid in pid_by_process.items():
            figures.cpu_s_by_process[process] = cpu_s(its_pid) - before[process]
        await asyncio.gather(*watchers)
        await quiet(client, reader)
    return figures


async def start_run(client: httpx2.AsyncClient, figures: Figures, due_at: float) -> None:
    """Timed from when it was due, so that a generator that falls behind hides no delay."""
    answer = await client.post("/api/v1/runs", json={"workflow": "five_steps"})
    figures.starts_ms.append((time.perf_counter() - due_at) * 1_000)
    if answer.status_code != 201:
        figures.errors.append(answer.text[:200])
    else:
        figures.runs.append(answer.json()["id"])


async def read_runs(client: httpx2.AsyncClient, figures: Figures, until: float) -> None:
    while time.monotonic() < until:
        if figures.runs:
            began = time.perf_counter()
            answer = await client.get(f"/api/v1/runs/{figures.runs[-1]}")
            figures.reads_ms.append((time.perf_counter() - began) * 1_000)
            if answer.status_code != 200:
                figures.errors.append(answer.text[:200])
        await asyncio.sleep(0.02)


def cpu_s(pid: int) -> float:
    """Processor time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def watch_memory(pid: int, figures: Figures, until: float) -> None:
    while time.monotonic() < until:
        text = Path(f"/proc/{pid}/status").read_text()
        figures.memory_mb.append(int(text.split("VmRSS:")[1].split()[0]) / 1_024)
        await asyncio.sleep(1)


async def quiet(client: httpx2.AsyncClient, reader: StreamReader) -> None:
    """Wait until every run has ended and nothing comes any more on any stream."""
    while True:
        counts = (await client.get("/api/v1/statistics")).json()["runs"]
        before = [stream.last for stream in reader.streams()]
        await asyncio.sleep(1.5)
        is_silent = before == [stream.last for stream in reader.streams()]
        if is_silent and not counts["in-progress"] and not counts["pending"]:
            return


def table(figures: Figures, streams: list[Stream]) -> str:
    """What there is to say about the load."""
    count_by_label = {
        "runs started": len(figures.runs),
        "failed requests": len(figures.errors),
        "events received by each stream": min(stream.events for stream in streams),
        "streams that missed an event": count_incomplete(streams),
    }
    value_by_label = {}
    for verb, times_ms in (("start", figures.starts_ms), ("read", figures.reads_ms)):
        value_by_label[f"time to {verb} a run, median, ms"] = statistics.median(times_ms)
        value_by_label[f"time to {verb} a run, p99, ms"] = sorted(times_ms)[len(times_ms) * 99 // 100]
    value_by_label["server's memory halfway, MB"] = figures.memory_mb[len(figures.memory_mb) // 2]
    value_by_label["server's memory at the end, MB"] = figures.memory_mb[-1]
    for process, seconds in figures.cpu_s_by_process.items():
        value_by_label[f"{process}'s processor time, s"] = seconds
    if figures.votes_ms:
        value_by_label["from a vote in the browser to the next step, median, ms"] = statistics.median(figures.votes_ms)
    rows = [[label, f"{count:,}"] for label, count in count_by_label.items()]
    rows += [[label, report.number(value)] for label, value in value_by_label.items()]
    return report.table(["What", "Measured"], rows)


async def vote_in_browser(address: str, token: str, database: Path, folder: Path, votes: int) -> list[float]:
    """Milliseconds from the click on Approve to the beginning of the step behind it."""
    from playwright.async_api import async_playwright

    took: list[float] = []
    link = await sign_in_link(database, address)
    headers = {"Authorization": f"Bearer {token}"}
    async with async_playwright() as playwright, httpx2.AsyncClient(base_url=address, headers=headers) as client:
        path = shutil.which("chromium") or shutil.which("chromium-browser") or shutil.which("google-chrome")
        browser = await playwright.chromium.launch(executable_path=path, args=["--no-sandbox", "--disable-gpu"])
        page = await browser.new_page()
        await page.goto(link)
        await page.get_by_role("button", name=re.compile("sign in", re.I)).click()
        for _ in range(votes):
            run = (await client.post("/api/v1/runs", json={"workflow": "ask"})).json()["id"]
            request = None
            while request is None:
                found = (await client.get("/api/v1/requests", params={"run": run})).json()["items"]
                request = found[0]["id"] if found else None
            await page.goto(f"{address}/requests/{request}")
            known = (folder / "steps").read_text().count("\n")
            await page.get_by_role("link", name="Approve…").click()
            button = page.get_by_role("dialog").get_by_role("button", name=re.compile("^approve", re.I))
            await button.evaluate(
                "b => b.addEventListener('click', () => sessionStorage.setItem('clicked', performance.timeOrigin + performance.now()), true)"  # noqa: E501
            )
            await button.click()
            while (folder / "steps").read_text().count("\n") == known:  # noqa: ASYNC110 - another process writes it
                await asyncio.sleep(0.002)
            await page.get_by_text("Approved", exact=False).first.wait_for()  # the page that answers the form is there
            began = float((folder / "steps").read_text().splitlines()[-1])
            took.append(began * 1_000 - float(await page.evaluate("sessionStorage.getItem('clicked')")))
        await browser.close()
    return took


async def sign_in_link(database: Path, address: str) -> str:
    """A link that signs in a person once."""
    async with connect(database, worker=False) as client:
        services = Services(client._engine.database)
        secret = await services.links.create_sign_in("person0", datetime.now(UTC) + timedelta(minutes=10))
    return f"{address}/sign-in?code={secret}"


if __name__ == "__main__":
    sys.exit(main())
