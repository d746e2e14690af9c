"""``--log-format json``."""

import json
import logging
import signal
import sys
from pathlib import Path
from typing import Any

import pytest

from osprotocol.cli.json_log import format_record
from tests.cli.conftest import Osp
from tests.cli.terminal import InBackground

FLOW = """
import logging, threading, warnings
from osprotocol import Context, step, workflow

logging.basicConfig(level=logging.INFO, format="text: %(message)s")
log = logging.getLogger("shop")

@step
def noisy() -> None:
    log.info("two\\nlines", extra={"order": 7, "api_key": "canary"})
    warnings.warn("old")
    logging.warning("on the root, password=canary")
    logging.getLogger("uvicorn.error").error("from uvicorn")
    thread = threading.Thread(target=lambda: 1 / 0, name="lost")
    thread.start()
    thread.join()

@step(process=True)
def apart() -> None:
    log.info("apart")
    log.info({"event": "structured", "order": 8, "lock": threading.Lock()})
    warnings.warn("older")
    raise KeyError("currency")

@workflow
async def noise(ctx: Context) -> None:
    await ctx.step(noisy)
    await ctx.step(apart)
"""
STARTER = """
from osprotocol import Context, workflow

@workflow
async def noise(ctx: Context) -> None: ...
"""
"""The same workflow for the test's own process, whose logging must stay as it is."""


@pytest.mark.slow
@pytest.mark.parametrize("command", [("worker",), ("serve", "--port", "0")], ids=lambda words: words[0])
def test_every_record_of_a_process_is_json(folder: Path, osp: Osp, command: tuple[str, ...]) -> None:
    (folder / "noise.py").write_text(FLOW, encoding="utf-8")
    (folder / "start.py").write_text(STARTER, encoding="utf-8")
    with InBackground(folder, *command, "noise.py", "--log-format", "json") as process:
        assert process.process.stderr is not None
        lines = []
        for text in process.process.stderr:
            lines.append(json.loads(text))
            if "executing runs of" in text:
                run_id = osp("run", "start.py:noise", "--detach").out.strip()
            if "KeyError" in text:
                process.signal(signal.SIGTERM)
        assert process.end()[:2] == (0, "")

    def one(part: str) -> dict[str, object]:
        [found] = [line for line in lines if part in line["message"]]
        return found

    assert all({"time", "level", "logger", "message"} <= line.keys() for line in lines)
    assert "canary" not in str(lines)
    assert "code=" not in str(lines)
    about = {"run_id": run_id, "workflow": "noise"}
    assert one("two\nlines").items() >= {**about, "step": "noisy", "order": 7, "level": "INFO"}.items()
    assert one("UserWarning: older").items() >= {**about, "step": "apart", "logger": "py.warnings"}.items()
    assert one("structured").items() >= {"message": "structured", "step": "apart", "order": 8}.items()
    assert one("KeyError").items() >= {**about, "step": "apart", "level": "ERROR"}.items()
    assert ", in apart" in str(one("KeyError")["stack"])
    assert "ZeroDivisionError" in str(one("thread lost")["stack"])
    loggers = [one(part)["logger"] for part in ("UserWarning: old\n", "on the root", "uvicorn", "stopping")]
    assert loggers == ["py.warnings", "root", "uvicorn.error", "osprotocol"]


@pytest.mark.slow
def test_an_error_at_the_start_is_json(folder: Path) -> None:
    with InBackground(folder, "worker", "--concurrency", "0", "--log-format", "json") as process:
        code, _, said = process.end()
    assert (code, json.loads(said)["level"]) == (2, "ERROR")


def test_a_program_that_calls_osp_gets_its_logging_back(osp: Osp) -> None:
    before = logging.lastResort, sys.excepthook
    assert osp("worker", "--log-format", "json").code != 0
    assert osp("worker", "--log-format", "json", "--concurrency", "0").code != 0
    assert (logging.lastResort, sys.excepthook) == before


def test_any_record_becomes_one_line_of_valid_json() -> None:
    circle: list[object] = []
    circle.append(circle)
    extra = {"level": "gold", "nan": float("nan"), "circle": circle, "user": {"password": "x", 1: b"\xff"}}
    line = format_record(
        logging.makeLogRecord({"msg": "%d \ud800\u2028", "args": ("x",), "levelname": "INFO", **extra})
    )
    fields = json.loads(line.encode())
    assert line.splitlines() == [line]
    assert (fields["level"], fields["extra_level"], fields["nan"]) == ("INFO", "gold", "nan")
    assert fields["user"] == {"password": "[redacted]", "1": "b'\\xff'"}


def test_no_value_in_extra_stalls_or_loses_a_line() -> None:
    class Changing(dict[str, int]):
        def items(self) -> Any:
            raise RuntimeError("dictionary changed size during iteration")

    loop: dict[str, Any] = {}
    loop.update(dict.fromkeys("abcdefgh", loop))
    extra = {"loop": loop, "huge": 10**5_000, "changing": Changing(a=1), "twice": [[1]] * 2}
    line = json.loads(format_record(logging.makeLogRecord(extra)))
    assert [line[name] for name in extra] == [dict.fromkeys(loop, "<recursion>"), "<int>", "{'a': 1}", [[1], [1]]]


def test_an_event_of_structlog_becomes_fields() -> None:
    """Its `wrap_for_formatter` passes the event as the message."""
    event = {"event": "paid", "order": 7, "name": "Ann", "api_key": "canary"}
    line = json.loads(format_record(logging.makeLogRecord({"name": "shop", "msg": event})))
    assert (line["message"], line["logger"], line["order"], line["extra_name"]) == ("paid", "shop", 7, "Ann")
    assert "canary" not in str(line)
