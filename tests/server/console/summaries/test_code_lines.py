"""The line of a user's code in a traceback."""

import pytest

from osprotocol import Context, Retry, step, testing, workflow
from osprotocol.server.console.summaries.code_lines import raised_at

HEAD = "Traceback (most recent call last):\n"
CAUSE = "\n\nThe above exception was the direct cause of the following exception:\n\n"


def frame(file: str, number: int, function: str, source: str) -> str:
    return f'  File "{file}", line {number}, in {function}\n    {source}\n'


LIBRARY = frame("/usr/lib/python3.12/site-packages/httpx/_client.py", 900, "send", "raise ConnectError(request)")
OWN = frame("/app/flows.py", 12, "load", "response = client.get(url)")
INSTALLED = frame("/venv/lib/python3.12/site-packages/shop/steps.py", 7, "load", "parse(row)")
ALSO_INSTALLED = frame("/venv/lib/python3.12/site-packages/shop/rows.py", 30, "parse", "Decimal(row)")
STANDARD = frame("/usr/lib/python3.12/decimal.py", 90, "Decimal", "raise InvalidOperation")


@pytest.mark.parametrize(
    ("traceback", "found"),
    [
        (f"{HEAD}{OWN}{LIBRARY}httpx.ConnectError: no route", ("flows.py", 12, "httpx.ConnectError: no route")),
        (f"{HEAD}{LIBRARY}OSError: x{CAUSE}{HEAD}{OWN}{LIBRARY}httpx.Error: y", ("flows.py", 12, "httpx.Error: y")),
        (f"{HEAD}{INSTALLED}{ALSO_INSTALLED}{STANDARD}decimal.InvalidOperation", ("rows.py", 30, None)),
    ],
    ids=["library below", "library began it", "installed application"],
)
def test_own_code_is_found_between_libraries(traceback: str, found: tuple[str, int, str | None]) -> None:
    """The last line of it in the first exception that has any."""
    line = raised_at(traceback)
    assert line is not None
    assert (line.file_name, line.number) == found[:2]
    assert found[2] in (None, line.error)


@pytest.mark.parametrize("text", ["", "no traceback", "ValueError: x", f"{HEAD}ValueError: x", '  File "a", line x'])
def test_a_text_without_frames_has_no_line(text: str) -> None:
    """Whoever wrote it."""
    assert raised_at(text) is None


def parse(row: dict[str, str | None]) -> str:
    return row["amount"].strip()  # type: ignore[union-attr]


@step
async def charge() -> None:
    raise OSError("the gift card was declined")


@step
async def load() -> None:
    try:
        parse({"amount": None})
    except AttributeError as error:
        raise ValueError("row 4 has no amount") from error


@step
async def load_many() -> None:
    raise ExceptionGroup("two", [ValueError("first"), ValueError("second")])


@workflow(name="lines-chain")
async def chain(ctx: Context) -> None:
    await ctx.step(load)


@workflow(name="lines-group")
async def group(ctx: Context) -> None:
    await ctx.map(load_item, [1, 2], finish=True)


@step
async def load_item(number: int) -> None:
    parse({"amount": None})


@workflow(name="lines-handled")
async def handled(ctx: Context) -> None:
    try:
        await ctx.step(charge)
    except Exception:  # noqa: BLE001 - what it says does not matter here
        await ctx.step(load)


@pytest.mark.parametrize("flow", [chain, group, handled], ids=["cause", "group", "in a handler"])
async def test_the_line_that_began_it_is_found_in_what_is_recorded(flow: object) -> None:
    """Behind the exceptions that follow from it, and not in those that the code had handled."""
    async with testing.connect() as client:
        execution = await client.create_run(flow.with_options(retry=Retry(attempts=0))).start()  # type: ignore[attr-defined]
        await execution.wait()
        events = await client._engine.read_events(execution.id, 0, 100)
        traceback = [event.data["traceback"] for event in events if event.type in ("step.failed", "run.failed")][-2]
        line = raised_at(traceback)
    assert line is not None
    assert (line.file_name, line.function) == ("test_code_lines.py", "parse")
    assert line.source.startswith('return row["amount"].strip()')
    assert line.error == "AttributeError: 'NoneType' object has no attribute 'strip'"
