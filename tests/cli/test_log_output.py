"""What `osp worker` prints beside the application's own logging."""

import signal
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

PROGRAM = """
import logging, logging.config, logging.handlers, queue, sys
from osprotocol import Context, lifespan, step, workflow

CONSOLE = {"version": 1, "handlers": {"console": {"class": "logging.StreamHandler"}}}

def django_with(settings):
    import django, django.conf
    django.conf.settings.configure(LOGGING=settings)
    django.setup()

{at_import}

@lifespan
async def set_up():
    {in_lifespan}
    yield

@step
def in_thread() -> None:
    logging.getLogger("shop").warning("<thread> postgresql://app:canary@db/shop")
    {in_thread}

@step(process=True)
def in_process() -> None:
    {in_process}
    logging.getLogger("shop").warning("<process>")

@step
def fail() -> None:
    raise KeyError("<" + "failure>")

@workflow(on_failed=lambda error: print("the end", file=sys.stderr))
async def noise(ctx: Context) -> None:
    await ctx.step(in_thread)
    await ctx.step(in_process)
    await ctx.step(fail)
"""
SETUPS = {
    "nothing": {},
    "basicConfig": {"at_import": "logging.basicConfig()"},
    "basicConfig in a lifespan": {"in_lifespan": "logging.basicConfig()"},
    "dictConfig for root": {"at_import": "logging.config.dictConfig(CONSOLE | {'root': {'handlers': ['console']}})"},
    "dictConfig for a logger": {
        "at_import": "logging.config.dictConfig(CONSOLE | {'loggers': {'shop': {'handlers': ['console']}}})"
    },
    "Django": {"at_import": "django_with(CONSOLE | {'loggers': {'shop': {'handlers': ['console']}}})"},
    "Django's mail": {
        "at_import": "django_with({'version': 1, 'handlers': {'mail': {'class': 'django.utils.log.AdminEmailHandler'}},"
        " 'loggers': dict.fromkeys(['shop', 'osprotocol'], {'handlers': ['mail']})})"
    },
    "a file": {"at_import": "logging.getLogger('shop').addHandler(logging.FileHandler('shop.log'))"},
    "/dev/null": {"at_import": "logging.getLogger('shop').addHandler(logging.FileHandler('/dev/null'))"},
    "/dev/stderr": {"at_import": "logging.getLogger('shop').addHandler(logging.FileHandler('/dev/stderr'))"},
    "a NullHandler": {"at_import": "logging.getLogger('shop').addHandler(logging.NullHandler())"},
    "a handler in a process": {"in_process": "logging.getLogger('shop').addHandler(logging.StreamHandler())"},
}


def program(**code: str) -> str:
    text = PROGRAM
    for place in ("at_import", "in_lifespan", "in_thread", "in_process"):
        text = text.replace(f"{{{place}}}", code.get(place, "pass"))
    return text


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
@pytest.mark.parametrize("setup", SETUPS)
def test_no_line_is_doubled_and_no_failure_is_lost(folder: Path, osp: Osp, setup: str) -> None:
    printed = output_of_worker(folder, osp, program(**SETUPS[setup]))
    failures = [line for line in printed.splitlines() if "<failure>" in line and " failed" in line]
    assert (printed.count("<thread>"), printed.count("<process>"), len(failures)) == (1, 1, 1), printed


@pytest.mark.slow
@pytest.mark.parametrize("log_format", ["text", "json"])
def test_passwords_stay_masked_when_a_step_logs_on_the_root(folder: Path, osp: Osp, log_format: str) -> None:
    """Without a handler there, that call would install Python's own."""
    on_root = program(in_thread="logging.warning('<root> postgresql://app:canary@db/shop')")
    printed = output_of_worker(folder, osp, on_root, "--log-format", log_format)
    assert (printed.count("<thread>"), printed.count("<root>"), printed.count("canary")) == (1, 1, 0)


@pytest.mark.slow
@pytest.mark.parametrize("place", ["at_import", "in_lifespan"])
def test_the_handler_that_python_installs_unasked_masks_passwords(folder: Path, osp: Osp, place: str) -> None:
    printed = output_of_worker(folder, osp, program(**{place: "logging.info('ready')"}))
    assert (printed.count("<thread>"), printed.count("canary")) == (1, 0)


@pytest.mark.slow
def test_a_handler_behind_a_queue_writes_json(folder: Path, osp: Osp) -> None:
    queued = """
records = queue.Queue()
listener = logging.handlers.QueueListener(records, logging.StreamHandler())
listener.start()
logging.root.addHandler(logging.handlers.QueueHandler(records))
"""
    printed = output_of_worker(
        folder, osp, program(at_import=queued, in_thread="records.join()"), "--log-format", "json"
    )
    assert (printed.count('"message": "<thread>'), printed.count("canary")) == (1, 0)


@pytest.mark.slow
@pytest.mark.parametrize("setup", ["nothing", "basicConfig", "dictConfig for a logger"])
def test_osp_run_shows_each_line_of_its_run_once(folder: Path, setup: str) -> None:
    (folder / "noise.py").write_text(program(**SETUPS[setup]), encoding="utf-8")
    with InBackground(folder, "run", "noise.py:noise") as command:
        _, _, printed = command.end()
    assert (printed.count("<thread>"), printed.count("<process>")) == (1, 1), printed


@pytest.mark.slow
def test_basic_config_takes_effect_in_a_lifespan(folder: Path, osp: Osp) -> None:
    configured = program(in_lifespan="logging.basicConfig(format='ours: %(message)s')")
    assert "ours: <thread>" in output_of_worker(folder, osp, configured)


@pytest.mark.slow
def test_a_worker_patches_neither_the_handlers_nor_the_streams(folder: Path, osp: Osp) -> None:
    functions = "logging.basicConfig, logging.Logger.callHandlers, logging.Handler.handle, logging.StreamHandler.emit"
    check = f"[f for f in ({functions}) if f.__code__.co_filename != logging.__file__], vars(sys.stderr).get('write')"
    looking = program(in_thread=f"logging.warning('%s', ({check}, sys.stderr is sys.__stderr__))")
    assert "([], None, True)" in output_of_worker(folder, osp, looking, "--log-format", "json")
