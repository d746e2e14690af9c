"""Traces where other threads and processes take part."""

import json
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from osprotocol._tracing.contexts import from_headers
from osprotocol.testing import blocking
from tests.cli.terminal import InBackground, osp_process
from tests.patience import PATIENCE_S
from tests.tracing.flows import child, of_child
from tests.tracing.recording import Recording, span, traces  # noqa: F401

FLOW = """
import asyncio, os, signal, sys
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
from osprotocol import Context, RunOptions, step, workflow

provider = TracerProvider(shutdown_on_exit=False)
exporter = ConsoleSpanExporter(out=open("spans", "a"), formatter=lambda span: span.to_json(indent=None) + "\\n")
provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=3_600_000))
trace.set_tracer_provider(provider)

@step
def die_once() -> None:
    if not os.path.exists("died"):
        open("died", "w").close()
        provider.force_flush()
        os.kill(os.getpid(), signal.SIGKILL)

@step
async def first() -> None: ...

@step(process=True)
def render() -> None:
    with trace.get_tracer("shop").start_as_current_span("pdf"):
        pass

@step
async def last() -> None:
    while '"pdf"' not in open("spans").read():  # the step process flushes in the background
        await asyncio.sleep(0.01)

@workflow(options=RunOptions(on_complete=lambda _: print("completed", file=sys.stderr)))
async def flow(ctx: Context) -> None:
    for one in (first, die_once, render, last):
        await ctx.step(one)
"""


@pytest.mark.slow
def test_one_trace_across_a_kill_and_a_step_process(tmp_path: Path) -> None:
    """The provider is configured in the module of the workflows, and only our flush exports what it has buffered."""
    (tmp_path / "flow.py").write_text(FLOW, encoding="utf-8")
    assert osp_process(tmp_path, "run", "flow.py:flow").returncode == -signal.SIGKILL
    with InBackground(tmp_path, "worker", "flow.py") as worker:
        worker.expect("completed")
        worker.signal(signal.SIGTERM)
        assert worker.end()[0] == 0
    spans = [json.loads(line) for line in (tmp_path / "spans").read_text(encoding="utf-8").splitlines()]
    names = {one["context"]["span_id"]: one["name"] for one in spans}
    below = ["step first", "step die_once", "step render", "step last", "end flow"]
    expected = [(None, "start flow"), ("step render", "pdf"), *(("start flow", name) for name in below)]
    assert Counter((one["parent_id"] and names[one["parent_id"]], one["name"]) for one in spans) == Counter(expected)
    assert len({(one["context"]["trace_id"], one["attributes"]["osp.run.id"]) for one in spans}) == 1


def test_a_blocking_start_joins_the_span_of_its_thread(traces: Recording) -> None:  # noqa: F811
    with blocking() as client:
        with span("view"):
            handle = client.start(child)
        handle.result()
        client.start(child).result()
    assert traces.paths == Counter(["view"]) + of_child("view") + of_child()


@pytest.mark.slow
def test_opentelemetry_is_not_imported_unless_the_application_does(tmp_path: Path) -> None:
    program = """
import asyncio, sys
from osprotocol import connect, task

@task
async def one() -> None: ...

async def main():
    async with connect("runs.db"):
        await (await one.start()).result

asyncio.run(main())
sys.exit("opentelemetry" in sys.modules)
"""
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True, timeout=PATIENCE_S)


VALID = f"00-{'a' * 32}-{'b' * 16}-01"


@pytest.mark.parametrize(
    ("traceparent", "tracestate", "context"),
    [
        (VALID, "a=1", f"{VALID} a=1"),
        (VALID, "a=\x00", VALID),
        (VALID, "a" * 513, VALID),
        (f"01{VALID[2:]}-future", "", VALID),
        (f"{VALID}-more", "", None),
        (f"{VALID},{VALID}", "", None),
        (f"ff{VALID[2:]}", "", None),
        (VALID.upper(), "", None),
        (VALID.replace("a", "0"), "", None),
        (VALID.replace("b", "0"), "", None),
        ("", "a=1", None),
    ],
)
def test_headers_are_read_as_the_standard_says(traceparent: str, tracestate: str, context: str | None) -> None:
    assert from_headers(traceparent, tracestate) == context
