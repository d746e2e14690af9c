"""The standard `logging` module in a process with several clients: each run's log has its own lines, once."""

import asyncio
import io
import logging
import subprocess
import sys
from pathlib import Path
from types import ModuleType

import httpx2
import pytest

from osprotocol import Client, Context, connect, step, testing, workflow

_log = logging.getLogger("tests.logging")


@workflow(name="engine.saying")
async def saying(ctx: Context, what: str) -> None:
    _log.info(what)
    ctx.log("the end")


async def _said(client: Client, what: str) -> list[str]:
    """What is in the log of a run that says something."""
    execution = await client.create_run(saying, what).start()
    await execution.result
    while "the end" not in (lines := [line.message for line in await execution.read_logs()]):  # noqa: ASYNC110
        await asyncio.sleep(0.005)  # lines are stored a moment later
    return lines[:-1]


async def test_a_line_is_logged_once_however_many_clients_there_are(tmp_path: Path) -> None:
    """Two workers of one process, on two databases."""
    async with connect(tmp_path / "one.db") as one, connect(tmp_path / "two.db") as two:
        assert await _said(one, "first") == ["first"]
        assert await _said(two, "second") == ["second"]


async def test_a_client_that_leaves_takes_no_lines_from_another(tmp_path: Path) -> None:
    """Lines below the program's own level go on being collected, until the last client has left."""
    before = logging.getLogger().level
    one = await connect(tmp_path / "one.db").open()
    async with connect(tmp_path / "two.db") as two:
        await one.close()
        assert await _said(two, "still there") == ["still there"]
    assert logging.getLogger().level == before


@pytest.mark.slow
def test_warnings_are_still_printed_without_any_configuration(tmp_path: Path) -> None:
    """Python prints them when no handler is there; with two workers it still does, once."""
    program = (
        "import asyncio, logging\nfrom osprotocol import connect\n"
        "async def main():\n"
        "    async with connect('one.db'), connect('two.db'):\n"
        "        logging.getLogger('program').warning('careful')\n"
        "asyncio.run(main())\n"
    )
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "careful\n")


async def _stored(function) -> list[str]:
    @workflow(name="engine.calling")
    async def calling(ctx: Context) -> None:
        await ctx.step(function)

    async with testing.connect():
        execution = await calling.start()
        await execution.result
        return list(execution.logs)


async def test_outside_runs_a_worker_changes_no_output(monkeypatch, capsys) -> None:
    silent = logging.getLogger("silent")
    monkeypatch.setattr(logging.root, "handlers", [])
    monkeypatch.setattr(_log, "handlers", [logging.StreamHandler()])
    monkeypatch.setattr(silent, "handlers", [logging.NullHandler()])
    async with testing.connect():
        _log.info("hidden")
        _log.warning("once")
        silent.warning("silenced")
    assert capsys.readouterr().err == "once\n"


def fetch() -> None:
    with httpx2.Client(transport=httpx2.MockTransport(lambda _: httpx2.Response(204))) as client:
        client.get("http://127.0.0.1/?key=1")
    logging.getLogger("httpx2").info("own")


@pytest.mark.parametrize("is_enabled", [False, True])
@pytest.mark.parametrize("process", [False, pytest.param(True, marks=pytest.mark.slow)])
async def test_info_of_a_library_is_stored_only_if_it_is_enabled(caplog, process, is_enabled) -> None:
    caplog.set_level(logging.INFO if is_enabled else logging.NOTSET, "httpx2")
    *others, own = await _stored(step(process=process)(fetch))
    assert (len(others), own) == (is_enabled, "own")
    assert len(caplog.records) == 2 * is_enabled


@pytest.mark.parametrize("has_step", [False, True])
async def test_an_installed_package_with_a_step_is_no_library(monkeypatch, has_step) -> None:
    module = ModuleType(f"installed_{has_step}")
    module.__file__ = f"/lib/site-packages/{module.__name__}.py"
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec("import logging\ndef work(): logging.getLogger('audit').info('done')", vars(module))
    assert await _stored(step(module.work) if has_step else module.work) == ["done"] * has_step


@pytest.mark.parametrize("level", [logging.INFO, logging.WARNING])
async def test_a_line_is_stored_as_the_filter_of_a_handler_has_masked_it(monkeypatch, level) -> None:
    def pay() -> None:
        _log.log(level, "card %s", "4242")

    handler = logging.StreamHandler(io.StringIO())
    handler.addFilter(lambda record: vars(record).update(args=("****",)) or True)
    monkeypatch.setattr(logging.root, "handlers", [handler])
    assert await _stored(pay) == ["card ****"]
    assert handler.stream.getvalue() == "card ****\n" * (level == logging.WARNING)


async def test_a_handler_finds_the_caller_above_the_frames_of_logging(monkeypatch) -> None:
    callers = []

    class ToLoguru(logging.Handler):
        def emit(self, record) -> None:
            callers.append(sys._getframe(6).f_code.co_name)

    def pay() -> None:
        _log.warning("paid")

    monkeypatch.setattr(logging.root, "handlers", [ToLoguru()])
    await _stored(pay)
    assert callers == ["pay"]
