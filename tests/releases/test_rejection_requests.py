"""An attention request of 0.6.0 about a denied approval is never answered by accident."""

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._terminal.hints import _answers_to
from osprotocol.cli.interactive.answers import Answers
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import start, wait
from tests.server.console.visits import opened
from tests.server.security.world import world


async def stored_request(client):
    run = await start(client, wait)
    prompt = "This applies to the approval 'Pay?', so the run was stopped before the step 'pay'."
    payload = '{"reason":"rejection","key":"1"}'
    return await run._execute(
        c.OpenRequest(epoch=None, key=0, kind="attention", position=None, prompt=prompt, payload=payload, digest="0")
    )


@pytest.mark.parametrize(
    ("answers", "is_answered"),
    [('["retry"]', False), ('{"Pay?": "reject"}', False), ('{"was stopped": "retry"}', True)],
)
@connected
async def test_a_file_answers_it_only_by_its_prompt(client, tmp_path, answers, is_answered):
    (tmp_path / "answers.json").write_text(answers)
    assert (Answers(tmp_path / "answers.json")._find(await stored_request(client)) is not None) is is_answered


@connected
async def test_the_terminal_advises_a_cancel(client):
    request = await stored_request(client)
    assert _answers_to(request) == (f"cancel {request.run_id}", f"to continue anyway: respond {request.id} retry")


@pytest.mark.slow
async def test_the_button_says_that_it_continues_in_spite_of_the_rejection():
    async with world() as made:
        _, page = await opened(made, "operator", f"/requests/{(await stored_request(made.client)).id}")
        assert ("Continue anyway" in page, "Try again" in page) == (True, False)
