"""What `osp worker` prints beside the application's own logging."""

import logging
import signal
import sys
from pathlib import Path

import pytest

from tests.cli.conftest import Osp
from tests.cli.terminal import InBackground

STARTER = """
from osprotocol import Context, workflow

@workflow
async def noise(ctx: Context) -> None: ...
"""
"""The same workflow for the test's own process, whose logging must stay as it is."""

HANDLERS = """
import atexit, io, itertools, logging, logging.config, logging.handlers, queue, sys
from osprotocol import Context, lifespan, step, workflow

class Printing(logging.Handler):
    stream = sys.stderr
    def emit(self, record):
        print(record.getMessage(), file=self.stream)

class Collecting(logging.Handler):
    def emit(self, record): ...

def console(level=0, filter=None):
    handler = logging.StreamHandler(sys.stdout)
    handler.setLevel(level)
    if filter:
        handler.addFilter(filter)
    return handler

def queued(handler, filter=None):
    ours = logging.handlers.QueueHandler(queue.Queue())
    if filter:
        ours.addFilter(filter)
    listener = logging.handlers.QueueListener(ours.queue, handler, respect_handler_level=True)
    listener.start()
    atexit.register(listener.stop)
    return ours

calls = itertools.count()
logging.config.dictConfig({
    "version": 1,
    "handlers": {"own": {"class": "logging.StreamHandler"}},
    "loggers": {"dict config": {"handlers": ["own"]}},
})
HANDLER_BY_LOGGER = {
    "stdout": console(),
    "stderr": logging.StreamHandler(),
    "null": logging.NullHandler(),
    "file": logging.FileHandler("app.log"),
    "dev stdout": logging.FileHandler("/dev/stdout"),
    "memory stream": logging.StreamHandler(io.StringIO()),
    "higher level": console(logging.ERROR),
    "rejecting filter": console(filter=lambda record: False),
    "filter with state": console(filter=lambda record: next(calls) == 0),
    "printing class": Printing(),
    "silent class": Collecting(),
    "buffer": logging.handlers.MemoryHandler(100, target=console()),
    "queue to console": queued(console()),
    "queue to printing class": queued(Printing()),
    "queue to file": queued(logging.FileHandler("queued.log")),
    "queue to higher level": queued(console(logging.ERROR)),
    "queue with rejecting filter": queued(console(), lambda record: False),
    "no propagation": console(),
    "parent": console(),
}
for name, handler in HANDLER_BY_LOGGER.items():
    logging.getLogger(name).addHandler(handler)
logging.getLogger("no propagation").propagate = False
logging.getLogger("no propagation or handler").propagate = False

@lifespan
async def set_up():
    for name in ("null", "file", "stdout", "plain"):
        logging.getLogger(name).warning("<%s outside runs>", name)
    logging.root.addHandler(console(filter=logging.Filter("later root handler")))
    yield

@step
def log_everywhere() -> None:
    for name in (*HANDLER_BY_LOGGER, "parent.child", "dict config", "no propagation or handler", "later root handler"):
        logging.getLogger(name).warning("<%s>", name)
    logging.getLogger("plain").warning("<plain> postgresql://app:canary@db/shop")

@step(process=True)
def log_apart() -> None:
    for name in ("stdout", "null", "file"):
        logging.getLogger(name).warning("<%s in a process>", name)
    logging.getLogger("added").addHandler(console())
    logging.getLogger("added").warning("<added in a process>")

@workflow
async def noise(ctx: Context) -> None:
    await ctx.step(log_everywhere)
    await ctx.step(log_apart)
    print("the end", file=sys.stderr)
"""
ONCE = [
    *("plain", "stdout", "stderr", "null", "file", "dev stdout", "memory stream", "higher level", "rejecting filter"),
    *("filter with state", "printing class", "silent class", "buffer", "queue to console", "queue to printing class"),
    *("queue to file", "queue to higher level", "queue with rejecting filter", "no propagation", "parent.child"),
    *("no propagation or handler", "dict config", "later root handler", "plain outside runs", "stdout outside runs"),
    *("stdout in a process", "null in a process", "file in a process", "added in a process"),
]

FRAMEWORKS = """
import logging, sys
import django, django.conf
from celery.utils.log import get_task_logger
from osprotocol import Context, step, workflow

django.conf.settings.configure(DEBUG={debug})
django.setup()

@step
def log() -> None:
    logging.getLogger("django.request").warning("<warning>")
    logging.getLogger("django.request").error("<error>")
    get_task_logger("shop").warning("<celery>")

@workflow
async def noise(ctx: Context) -> None:
    await ctx.step(log)
    print("the end", file=sys.stderr)
"""

CONFIGURING = """
import logging, sys
from logging import basicConfig
from osprotocol import Context, lifespan, step, workflow

def configure(place):
    if place in {places!r}:
        basicConfig(level=logging.INFO, format="shop %(message)s", force={force})

configure("import")

@lifespan
async def set_up():
    configure("lifespan")
    yield

@step
def in_thread() -> None:
    configure("thread")
    logging.info("charged")

@step(process=True)
def in_process() -> None:
    configure("process")

@workflow
async def noise(ctx: Context) -> None:
    await ctx.step(in_thread)
    await ctx.step(in_process)
    print("the end", file=sys.stderr)
"""
FILTERING = """
import logging, sys
from osprotocol import Context, step, workflow

@step
def log() -> None:
    for handler in logging.root.handlers:
        handler.addFilter(lambda record: record.msg != "<hidden>")
    logging.getLogger("shop").warning("<hidden>")
    logging.getLogger("shop").warning("<shown>")

@workflow
async def noise(ctx: Context) -> None:
    await ctx.step(log)
    print("the end", file=sys.stderr)
"""
ADVICE = "or pass force=True"


def output_of_worker(folder: Path, osp: Osp, program: str, *options: str) -> str:
    """Return all that a worker prints while it executes one run of a program."""
    (folder / "noise.py").write_text(program, encoding="utf-8")
    (folder / "start.py").write_text(STARTER, encoding="utf-8")
    osp("run", "start.py:noise", "--detach")
    with InBackground(folder, "worker", "noise.py", *options) as worker:
        assert worker.process.stdout is not None
        assert worker.process.stderr is not None
        lines = []
        for line in worker.process.stderr:
            lines.append(line)
            if "the end" in line:
                worker.signal(signal.SIGTERM)
        return "".join(lines) + worker.process.stdout.read()


@pytest.mark.slow
@pytest.mark.parametrize("log_format", ["text", "json"])
def test_each_record_is_printed_once_whatever_handlers_it_reaches(folder: Path, osp: Osp, log_format: str) -> None:
    printed = output_of_worker(folder, osp, HANDLERS, "--log-format", log_format)
    assert {name: printed.count(f"<{name}>") for name in ONCE} == dict.fromkeys(ONCE, 1)


@pytest.mark.slow
@pytest.mark.parametrize("debug", [False, True])
def test_records_of_django_and_celery_are_printed_once(folder: Path, osp: Osp, debug: bool) -> None:
    """Django prints only with ``DEBUG``, and else mails its errors to nobody. Celery adds a `NullHandler`."""
    pytest.importorskip("django")
    pytest.importorskip("celery")
    printed = output_of_worker(folder, osp, FRAMEWORKS.format(debug=debug))
    assert [printed.count(f"<{name}>") for name in ("warning", "error", "celery")] == [1, 1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("log_format", ["text", "json"])
def test_a_filter_that_the_application_adds_to_our_handler_applies(folder: Path, osp: Osp, log_format: str) -> None:
    printed = output_of_worker(folder, osp, FILTERING, "--log-format", log_format)
    assert (printed.count("<hidden>"), printed.count("<shown>")) == (0, 1)


@pytest.mark.slow
def test_a_password_is_masked_in_what_no_handler_prints(folder: Path, osp: Osp) -> None:
    printed = output_of_worker(folder, osp, HANDLERS)
    assert ("<plain> postgresql://" in printed, "canary" in printed) == (True, False)


@pytest.mark.slow
def test_outside_runs_any_handler_takes_a_record_as_in_any_program(folder: Path, osp: Osp) -> None:
    printed = output_of_worker(folder, osp, HANDLERS)
    assert (printed.count("<null outside runs>"), printed.count("<file outside runs>")) == (0, 0)


@pytest.mark.slow
@pytest.mark.parametrize("places", ["lifespan", "thread", "process", "lifespan thread process"])
def test_a_basic_config_without_effect_gets_one_warning(folder: Path, osp: Osp, places: str) -> None:
    printed = output_of_worker(folder, osp, CONFIGURING.format(places=places, force=False))
    assert printed.count(ADVICE) == 1


@pytest.mark.slow
def test_json_logs_warn_of_a_basic_config_too(folder: Path, osp: Osp) -> None:
    program = CONFIGURING.format(places="lifespan", force=False)
    assert output_of_worker(folder, osp, program, "--log-format", "json").count(ADVICE) == 1


@pytest.mark.slow
@pytest.mark.parametrize(("places", "force"), [("import", False), ("import thread", False), ("lifespan", True)])
def test_a_basic_config_with_effect_gets_no_warning(folder: Path, osp: Osp, places: str, force: bool) -> None:
    printed = output_of_worker(folder, osp, CONFIGURING.format(places=places, force=force))
    assert (printed.count("shop charged"), printed.count(ADVICE)) == (1, 0)


def test_a_program_that_calls_osp_gets_its_logging_back(osp: Osp) -> None:
    def functions() -> list[object]:
        return [logging.basicConfig, logging.Logger.callHandlers, logging.Handler.handle, sys.stderr.write]

    before = functions()
    osp("list")
    assert functions() == before
