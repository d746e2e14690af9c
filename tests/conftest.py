"""What every test gets: async tests without a plugin, a clean environment, and hypothesis's two profiles."""

import asyncio
import gc
import inspect
import logging
import os
import signal
import socket
import time
from collections.abc import Generator, Iterator
from functools import cache
from types import SimpleNamespace

import pytest
import typer.main
from hypothesis import HealthCheck, settings

from osprotocol._engine.worker import watchdog
from osprotocol.server.auth import passwords
from tests.faults import Faults
from tests.gate.rotation import current_slice
from tests.patience import TEST_LIMIT_S
from tests.real_time import real_time_stopped

pytest_plugins = ["tests.gate.plugin"]

# No test modules, but their asserts tell as much.
pytest.register_assert_rewrite(
    "tests.agents.conversations",
    "tests.celery.controls",
    "tests.conformance.scenarios",
    "tests.deploy.nginx",
    "tests.docs.blocks",
    "tests.engine.runs.chapters",
    "tests.engine.views.labels",
    "tests.engine.worker.fair_shares",
    "tests.postgres.stores",
    "tests.releases.checkouts",
    "tests.releases.old_workers",
    "tests.server.console.visits",
    "tests.server.security.call_records",
    "tests.testing.application",
    "tests.testing.frozen_time",
    "tests.values.bank",
)

# A shell that starts us in the background has Ctrl-C ignored, which every process that we start would inherit.
signal.signal(signal.SIGINT, signal.default_int_handler)

BUDGET_VARIABLE = "OSP_TEST_BUDGET_S"
BUDGET_S = float(os.environ.get(BUDGET_VARIABLE, "20"))


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """The order of the tests comes from the slice's number, unless `--randomly-seed` is given.

    Property tests try the same examples each time, unless they are given a budget or `--hypothesis-seed`.
    """
    if config.getoption("randomly_seed", None) == "default":
        config.option.randomly_seed = current_slice().number
    shared = settings(deadline=None, print_blob=True, suppress_health_check=[HealthCheck.too_slow])
    settings.register_profile("short", shared, derandomize=config.getoption("hypothesis_seed") is None)
    settings.register_profile("long", shared, derandomize=False, max_examples=5_000, stateful_step_count=100)
    settings.load_profile("long" if BUDGET_VARIABLE in os.environ else "short")


def pytest_report_header() -> str:
    """pytest-randomly prints the seed of the order."""
    return f"Using PYTHONHASHSEED={os.environ.get('PYTHONHASHSEED') or 'random'}, at {time.strftime('%F %R %z')}"


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Modules and test items live until the end, so the garbage collector need not scan them again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


def pytest_sessionfinish() -> None:
    """Lets pytest's last garbage collection find every unclosed resource."""
    gc.unfreeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    """Fails a test that blocks, at the line where it does. An async test that only waits has timed out before."""

    if not hasattr(signal, "SIGALRM"):  # on Windows, faulthandler ends the process a little later
        return (yield)

    def fail(*_: object) -> None:
        pytest.fail(f"the test still hangs here after {TEST_LIMIT_S:g} s")

    before = signal.signal(signal.SIGALRM, fail)
    signal.setitimer(signal.ITIMER_REAL, 0 if item.get_closest_marker("long") else 1.05 * TEST_LIMIT_S)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Runs an `async def test_…` to its end in an event loop of its own."""
    test = pyfuncitem.obj
    if not inspect.iscoroutinefunction(test):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}
    # A long test keeps its own budget.
    limit_s = None if pyfuncitem.get_closest_marker("long") else TEST_LIMIT_S

    async def within_limit() -> None:
        if os.environ.get("EAGER_TASKS"):
            asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
        async with asyncio.timeout(limit_s):
            await test(**arguments)

    asyncio.run(within_limit())
    return True


@pytest.fixture(autouse=True)
def _clean_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """No test sees the database, server or token that the developer's shell names."""
    for name in [name for name in os.environ if name.startswith("OSP_")]:
        monkeypatch.delenv(name)


@pytest.fixture(autouse=True)
def _loggers_restored() -> Iterator[None]:
    """`osp serve` configures loggers for the rest of its process, which here has other tests."""
    loggers = [logging.getLogger(name) for name in ("osprotocol.access", "osprotocol.server", "uvicorn")]
    before = [(logger.level, logger.propagate, logger.handlers[:]) for logger in loggers]
    yield
    for logger, (level, propagate, handlers) in zip(loggers, before, strict=True):
        logger.setLevel(level)
        logger.propagate, logger.handlers = propagate, handlers


@pytest.fixture(autouse=True)
def _cheap_passwords(monkeypatch: pytest.MonkeyPatch) -> None:
    """Passwords of this process are hashed quickly; the tests of the hash itself use the real cost."""
    monkeypatch.setattr(passwords, "_SCRYPT_COST", (1 << 4, 8, 1))


@pytest.fixture(autouse=True)
def _patient_watchdog(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine adds no warning about a blocked loop to a run's log. The watchdog's own tests set their limit."""
    monkeypatch.setattr(watchdog, "limits", SimpleNamespace(BLOCKED_LOOP_MS=TEST_LIMIT_S * 1_000))


@pytest.fixture(autouse=True, scope="session")
def _commands_built_once() -> Iterator[None]:
    """Typer would build all commands again for each command line that a test runs in this process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(typer.main, "get_command", cache(typer.main.get_command))
        yield


@pytest.fixture
def only_when_told() -> Iterator[None]:
    """Nothing happens because real time passes. Every test that counts an engine's work needs this."""
    with real_time_stopped():
        yield


@pytest.fixture
def closed_port() -> Iterator[int]:
    """A port on loopback that refuses connections: the test holds it, and does not listen."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


@pytest.fixture
def budget_s() -> float:
    """How many seconds a long test may look for a failure: `make test-long BUDGET_S=…`."""
    return BUDGET_S


@pytest.fixture
def faults(caplog: pytest.LogCaptureFixture) -> Iterator[Faults]:
    with pytest.MonkeyPatch.context() as patches:
        yield Faults(patches, caplog)
