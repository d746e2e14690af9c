"""Runs that another run continues say so, need nobody, and are not retried twice by accident."""

import pytest

from osprotocol import Context, TerminalError, step, workflow
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot
from osprotocol.server.console.summaries.failure import is_cause_of_failure
from tests.server.console.histories import run
from tests.server.console.reading import form_in
from tests.server.console.visits import opened, press
from tests.server.security.world import world

pytestmark = pytest.mark.slow


@step
async def charge(card: str) -> None:
    raise TerminalError(f"{card} was declined")


@workflow(name="page-charge")
async def charging(ctx: Context, card: str) -> None:
    """Goes on after one failure, ends with another."""
    try:
        await ctx.step(charge, "the gift card")
    except Exception as error:  # noqa: BLE001 - told in the log
        ctx.log(str(error))
    await ctx.step(charge, card)


async def test_what_another_run_continues_is_no_failure_to_look_after() -> None:
    """It is left out of the list of failures and its number; shown on request, it names the run that continues it."""
    async with world() as made:
        known, fresh = [await made.start("operator", "breaking", text) for text in ("a", "b")]
        successor = await (await made.client.get(known)).retry()
        await successor.wait()
        browser, page = await opened(made, "viewer", "/runs?status=failed")
        assert [f'data-id="{one}"' in page for one in (known, fresh, successor.id)] == [False, True, True]
        more = (await browser.get("/runs?status=failed&continued=too")).text
        row = more.partition(f'data-id="{known}"')[2].partition("</tr>")[0]
        assert f'href="/runs/{successor.id}"' in row
        assert "is-continued" in row
        assert "2 runs failed in 24 hours." in (await browser.get("/")).text


async def test_a_retried_run_names_its_successor_and_asks_before_a_second_retry() -> None:
    """The button says that the work would be done twice; pressed all the same, it is."""
    async with world() as made:
        run_id = await made.start("operator", "breaking", "a")
        browser, stale = await opened(made, "operator", f"/runs/{run_id}")
        first = (await press(browser, stale, f"/runs/{run_id}/retry")).headers["location"].split("?")[0]
        page = (await browser.get(f"/runs/{run_id}")).text
        assert f'href="{first}"' in page
        assert "Continued as run" in page
        assert "Another retry may do the same work twice." in page
        assert dict(form_in(page, f"/runs/{run_id}/retry"))["again"] == "yes"
        second = await press(browser, page, f"/runs/{run_id}/retry")
        assert second.headers["location"].split("?")[0] not in (first, f"/runs/{run_id}")


async def test_two_people_who_press_retry_make_one_run() -> None:
    """The second is told, and sees the run that the first one made."""
    async with world() as made:
        run_id = await made.start("operator", "breaking", "a")
        browser, page = await opened(made, "operator", f"/runs/{run_id}")
        successor = await (await made.client.get(run_id)).retry()
        late = await press(browser, page, f"/runs/{run_id}/retry")
        assert late.status_code == 409
        assert "another person already retried it" in late.text
        assert f'href="/runs/{successor.id}"' in late.text
        assert (await made.client.get(run_id)).snapshot.successor == successor.id


async def test_a_failed_step_is_retried_and_not_forked() -> None:
    """A fork would take the failure along. A failure after which the run went on has no button at all."""
    async with world() as made:
        run_id = await made.start("operator", "page-charge", "the card")
        browser, page = await opened(made, "operator", f"/runs/{run_id}?step=2")
        assert "Retry from this step" in page
        assert "Start again after this step" not in page
        answer = await press(browser, page, f"/runs/{run_id}/retry")
        retried = await made.client.get(answer.headers["location"].split("/")[2].split("?")[0])
        assert retried.snapshot.origin is not None
        assert retried.snapshot.origin.kind == "retry"
        handled = (await browser.get(f"/runs/{run_id}?step=1")).text.partition('id="detail"')[2]
        assert not [word for word in ("Retry from here", "Start again after this step") if word in handled]


def failed(**details: object) -> RunSnapshot:
    return run("failed", error=ErrorInfo(type="E", message="", details=details))


@pytest.mark.parametrize(
    ("snapshot", "found"),
    [
        (failed(position="2"), ["2"]),
        (failed(position="2", others=["3.1.1"]), ["2", "3.1.1"]),
        (failed(), ["1", "2", "3.1.1"]),
        (run("completed"), []),
    ],
    ids=["one cause", "several", "plain code", "no failure"],
)
def test_a_retry_does_again_what_ended_the_run(snapshot: RunSnapshot, found: list[str]) -> None:
    """Where plain code raised after it had collected failures, all of them."""
    assert [position for position in ("1", "2", "3.1.1") if is_cause_of_failure(snapshot, position)] == found
    assert snapshot.status in (RunStatus.FAILED, RunStatus.COMPLETED)
