"""The audit log in sentences."""

import re
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

import osprotocol
from osprotocol._store.audit import _ACTION_BY_COMMAND
from osprotocol.protocol.http import AuditEntry
from osprotocol.server.console.summaries.audit import ACTIONS, Sentence, sentence_of
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world


def entry(action: str, **detail: Any) -> AuditEntry:
    at = datetime(2026, 12, 17, tzinfo=UTC)
    return AuditEntry(number=1, at=at, by="ann", via="local", action=action, detail=detail, hash="0" * 64)


@pytest.mark.parametrize(
    ("record", "said"),
    [
        (entry("request.vote", approved=True, reason="as agreed"), Sentence("approved", reason="as agreed")),
        (entry("request.vote", approved=False, onBehalfOf="bea"), Sentence("rejected", more="in place of bea")),
        (entry("run.cancel", graceful=False), Sentence("cancelled", more="without cleanup")),
        (entry("run.cancel", erased=True), Sentence("cancelled", more="(reason deleted with the run)")),
        (
            entry("request.vote", approved=True, erased=True),
            Sentence("approved", more="(reason or changes deleted with the run)"),
        ),
        (entry("request.vote", approved=True, damaged=True), Sentence("approved", more="(the details are damaged)")),
        (entry("run.fork", afterStep="pay"), Sentence("forked", more="after step pay")),
        (entry("runs.prune", runs=12), Sentence("deleted", "12 old runs")),
        (entry("webhook.off", webhook="ci", reason="full"), Sentence("switched off webhook", "ci", reason="full")),
        (entry("token.add", label="ci", user="bea"), Sentence("created token", "ci", "for bea")),
        (entry("link.add", user="bea"), Sentence("created a sign-in link for", "bea")),
        (entry("link.add", user="bea", request="r1-2"), Sentence("created a link for", "bea to answer")),
        (entry("later.thing"), Sentence("later.thing")),
    ],
)
def test_a_record_is_a_sentence(record: AuditEntry, said: Sentence) -> None:
    """It follows the name of the person."""
    assert sentence_of(record) == said


def test_every_action_has_a_sentence() -> None:
    """Those of commands, and those that the code notes by name."""
    sources = [path.read_text(encoding="utf-8") for path in Path(osprotocol.__file__).parent.rglob("*.py")]
    noted = {name for text in sources for name in re.findall(r'\b(?:audit|_change)\([^"\n]*"([a-z]+\.[a-z]+)"', text)}
    noted |= {f"schedule.{verb}" for verb in ("pause", "resume", "delete")} | {"run.retry", "run.fork", "request.open"}
    assert len(noted) > 20
    assert not (noted | set(_ACTION_BY_COMMAND.values())) - ACTIONS


async def test_the_log_names_the_run_and_folds_the_proof() -> None:
    """The link leads to the request where there is one."""
    async with world() as made:
        run_id = await made.start("operator", "guarded", "Tokyo")
        request = await made.question(run_id)
        await (await made.client.get(run_id)).approve("as agreed", by="ann")
        _, page = await opened(made, "operator", "/audit")
        assert "ann approved Guarded : as agreed" in text_of(page)
        assert f'<a href="/requests/{request.id}">' in page
        _, _, folded = page.partition("<details>")
        assert "<dt>Hash</dt>" in folded
