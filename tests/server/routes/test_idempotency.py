"""`Idempotency-Key`: done once, answered the same."""

import asyncio

import pytest

from osprotocol._engine import engine
from osprotocol._foundation import limits
from osprotocol.errors import StoreError
from osprotocol.server.http import responses
from osprotocol.server.http.responses import MAX_STORED_BYTES
from tests.server.routes.samples import API, call, started
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

BODY = {"workflow": "api-ask", "input": "once"}


async def runs(made: World) -> int:
    return len((await made.client.runs()).items)


async def test_replay_gives_the_first_answer() -> None:
    """The same key and body: one run, the same status, body and address, and a header that says so."""
    async with world() as made:
        first = await call(made, "operator", "POST", "/runs", json=BODY, key="k")
        second = await call(made, "operator", "POST", "/runs", json=BODY, key="k")
        assert await runs(made) == 1
        assert (second.status_code, second.content) == (first.status_code, first.content)
        assert second.headers["location"] == first.headers["location"]
        assert second.headers["idempotency-replayed"] == "true"
        assert "idempotency-replayed" not in first.headers


@pytest.mark.parametrize("stored_bytes", [MAX_STORED_BYTES, 0])
async def test_a_repeated_trigger_gets_the_same_run(stored_bytes: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also if the response was not stored, and although the overlap rule would reject another run."""
    monkeypatch.setattr(responses, "MAX_STORED_BYTES", stored_bytes)
    async with world() as made:
        await call(made, "operator", "POST", "/schedules", json=BODY | {"name": "yearly", "rule": "@yearly"})
        first = await call(made, "operator", "POST", "/schedules/yearly/trigger", key="k")
        second = await call(made, "operator", "POST", "/schedules/yearly/trigger", key="k")
        assert await runs(made) == 1
        assert (first.status_code, second.status_code) == (201, 201)
        assert second.headers["location"] == first.headers["location"] == f"{API}/runs/{first.json()['id']}"


@pytest.mark.parametrize("action", ["delete", "pause", "trigger", "backfill"])
async def test_a_repeated_action_gets_its_answer_after_the_schedule_is_deleted(action: str) -> None:
    path = f"/schedules/yearly/{action}"
    body = {"start": "2025-02-01T00:00:00Z", "end": "2025-03-01T00:00:00Z"} if action == "backfill" else {}
    async with world() as made:
        await call(made, "operator", "POST", "/schedules", json=BODY | {"name": "yearly", "rule": "@yearly"})
        first = await call(made, "operator", "POST", path, json=body, key="k")
        await call(made, "operator", "POST", "/schedules/yearly/delete")
        second = await call(made, "operator", "POST", path, json=body, key="k")
        assert (second.is_success, second.content) == (True, first.content)
        assert (await call(made, "operator", "POST", path, json=body, key="another")).status_code == 404


async def test_another_body_is_refused() -> None:
    """The same key with another body is 409 and changes nothing."""
    async with world() as made:
        await call(made, "operator", "POST", "/runs", json=BODY, key="k")
        answer = await call(made, "operator", "POST", "/runs", json=BODY | {"input": "twice"}, key="k")
        assert (answer.status_code, answer.json()["code"], answer.json()["facts"][0]) == (409, "duplicate-request", "k")
        assert await runs(made) == 1


async def test_scope_is_person_and_path() -> None:
    """The key of another person, or for another path, is another key."""
    async with world() as made:
        await made.add_person("second", "operator")
        await call(made, "operator", "POST", "/runs", json=BODY, key="k")
        await call(made, "second", "POST", "/runs", json=BODY, key="k")
        assert await runs(made) == 2
        ids = [run.id for run in (await made.client.runs()).items]
        for run in ids:
            assert (await call(made, "operator", "POST", f"/runs/{run}/pause", key="k")).status_code == 200


async def test_a_narrower_token_does_not_get_the_answer() -> None:
    """A token of the same person that sees fewer workflows does not get what another was answered."""
    async with world() as made:
        await made.add_token("narrow", "operator", "operator", workflows=["guarded"])
        run = await started(made, "api-ask")
        await call(made, "operator", "POST", f"/runs/{run}/pause", key="k")
        assert (await call(made, "narrow", "POST", f"/runs/{run}/pause", key="k")).status_code == 404
        body = {"action": "pause", "runIds": [run]}
        await call(made, "operator", "POST", "/runs/bulk", json=body, key="k")
        assert (await call(made, "narrow", "POST", "/runs/bulk", json=body, key="k")).status_code == 409


async def test_errors_are_not_kept() -> None:
    """What was refused may be tried again under its key."""
    async with world() as made:
        run = await started(made, "api-ask")
        assert (await call(made, "operator", "POST", f"/runs/{run}/resume", key="k")).status_code == 409
        await call(made, "operator", "POST", f"/runs/{run}/pause")
        answer = await call(made, "operator", "POST", f"/runs/{run}/resume", key="k")
        assert answer.status_code == 200
        assert "idempotency-replayed" not in answer.headers


async def test_at_the_same_time() -> None:
    """Twenty requests with one key at once: one run, twenty equal answers."""
    async with world() as made, made.http("operator") as http:
        headers = {"Idempotency-Key": "k"}
        answers = await asyncio.gather(*(http.post(f"{API}/runs", json=BODY, headers=headers) for _ in range(20)))
        assert {answer.status_code for answer in answers} == {201}
        assert len({answer.content for answer in answers}) == 1
        assert await runs(made) == 1


@pytest.mark.parametrize("verb", ["start", "pause", "cancel", "retry", "fork", "vote", "gate", "evict"])
async def test_crash_between_commit_and_answer(verb: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The change was committed, its answer lost: the repeated request changes nothing and tells the state now."""
    async with world() as made:
        run = await started(made, "api-fail" if verb in ("retry", "fork") else "api-ask")
        workers = await made.client.workers()
        person, path, body = {
            "start": ("operator", "/runs", BODY),
            "pause": ("operator", f"/runs/{run}/pause", {}),
            "cancel": ("operator", f"/runs/{run}/cancel", {}),
            "retry": ("operator", f"/runs/{run}/retry", {}),
            "fork": ("operator", f"/runs/{run}/fork", {"afterStep": "add_one"}),
            "vote": ("approver", f"/runs/{run}/approve", {}),
            "gate": ("operator", f"/runs/{run}/requests", {"kind": "approval", "prompt": "Sure?"}),
            "evict": ("admin", f"/workers/{workers[0].id}/evict", {}),
        }[verb]

        async def lost(*anything: object) -> None:
            raise asyncio.CancelledError

        with monkeypatch.context() as patch:
            patch.setattr(type(made.services.idempotency), "store_response", lost)
            given_up = await call(made, person, "POST", path, json=body, key="k")
        assert given_up.status_code == 503
        await made.client.clock.settle()
        before, actions = await runs(made), await made.actions()
        again = await call(made, person, "POST", path, json=body, key="k")
        assert again.status_code == (201 if verb in ("start", "retry", "fork", "gate") else 200), again.text
        assert again.headers["idempotency-replayed"] == "true"
        assert (await runs(made), await made.actions()) == (before, actions)
        if verb in ("retry", "fork"):
            assert again.json()["origin"]["runId"] == run
        if verb == "gate":
            assert again.json()["prompt"] == "Sure?"
        third = await call(made, person, "POST", path, json=body, key="k")
        assert third.content == again.content


@pytest.mark.parametrize("key", ["", "x" * (limits.IDEMPOTENCY_KEY_CHARACTERS + 1), "tab\there", "\u00e9".encode()])
async def test_wrong_keys(key: str | bytes) -> None:
    """A key is 1 to 256 printable ASCII characters."""
    async with world() as made:
        answer = await call(made, "operator", "POST", "/runs", json=BODY, headers={"Idempotency-Key": key})
        assert answer.status_code == 400
        assert await runs(made) == 0


async def test_a_large_answer_is_not_kept() -> None:
    """The repeated request is answered with the state as it is then; the change is not made again."""
    async with world() as made:
        run = await started(made, "api-ask")
        gate = {"kind": "approval", "prompt": "Go on?", "payload": "x" * 100_000}
        first = await call(made, "operator", "POST", f"/runs/{run}/requests", json=gate, key="k")
        second = await call(made, "operator", "POST", f"/runs/{run}/requests", json=gate, key="k")
        assert second.headers["idempotency-replayed"] == "true"
        assert (second.status_code, second.content) == (first.status_code, first.content)
        assert len(second.content) > MAX_STORED_BYTES
        other = await call(made, "operator", "POST", f"/runs/{run}/requests", json=gate | {"payload": 1}, key="k")
        assert other.status_code == 409
        assert len((await made.client.requests(run_id=run)).items) == 2
        kept: int | None = (await made.services.database.rows("SELECT sum(length(body)) FROM replies"))[0][0]
        assert (kept or 0) < MAX_STORED_BYTES


async def test_many_are_not_changed_again_when_the_answer_was_too_large(monkeypatch: pytest.MonkeyPatch) -> None:
    """A filter could find others by then: 409 says that it was done."""
    monkeypatch.setattr(responses, "MAX_STORED_BYTES", 10)
    async with world() as made:
        await started(made, "api-ask")
        body = {"action": "pause", "filter": {"workflow": "api-ask"}}
        assert (await call(made, "operator", "POST", "/runs/bulk", json=body, key="k")).json()["items"][0]["ok"]
        later = await started(made, "api-ask")
        answer = await call(made, "operator", "POST", "/runs/bulk", json=body, key="k")
        assert (answer.status_code, answer.json()["code"]) == (409, "duplicate-request")
        assert "was already used" in answer.json()["detail"]
        assert (await made.client.get(later)).status == "awaiting"


@pytest.fixture
def many(monkeypatch):
    """Return the body of a request whose five starts take three commits."""
    monkeypatch.setattr(engine, "_STARTS_PER_COMMIT", 2)
    return {"workflow": "api-ask", "inputs": list("abcde")}


async def interrupt_after_first_commit(made, monkeypatch, body):
    def accept_first_batch(transaction, *, starts, **arguments):
        if '"a"' not in starts[0].input:
            raise StoreError("the disk has gone")
        return accept_many(transaction, starts=starts, **arguments)

    accept_many = engine.accept_many
    with monkeypatch.context() as patch:
        patch.setattr(engine, "accept_many", accept_first_batch)
        await call(made, "operator", "POST", "/runs/many", json=body, key="k")
    assert await runs(made) == 2


async def test_starts_that_take_several_commits_are_made_once(many):
    async with world() as made:
        first = await call(made, "operator", "POST", "/runs/many", json=many, key="k")
        second = await call(made, "operator", "POST", "/runs/many", json=many, key="k")
        assert "idempotency-replayed" not in first.headers
        assert second.json() == first.json()
        assert await runs(made) == 5


async def test_many_are_not_started_again_when_the_answer_was_too_large(many, monkeypatch):
    monkeypatch.setattr(responses, "MAX_STORED_BYTES", 10)
    async with world() as made:
        await call(made, "operator", "POST", "/runs/many", json=many, key="k")
        again = await call(made, "operator", "POST", "/runs/many", json=many, key="k")
        assert (again.status_code, again.json()["code"]) == (409, "duplicate-request")
        assert await runs(made) == 5


async def test_interrupted_starts_without_keys_of_their_own_are_not_repeated(many, monkeypatch):
    async with world() as made:
        await interrupt_after_first_commit(made, monkeypatch, many)
        again = await call(made, "operator", "POST", "/runs/many", json=many, key="k")
        assert "some or all of these runs" in again.json()["detail"]
        assert "send only the inputs that are missing" in again.json()["detail"]
        assert await runs(made) == 2


async def test_interrupted_starts_with_keys_of_their_own_are_completed(many, monkeypatch):
    body = many | {"options": {"idempotencyKey": "import"}}
    async with world() as made:
        await interrupt_after_first_commit(made, monkeypatch, body)
        again = await call(made, "operator", "POST", "/runs/many", json=body, key="k")
        assert len(set(again.json()["runIds"])) == await runs(made) == 5


async def test_what_a_repeated_request_completes_is_done_by_its_caller(many, monkeypatch):
    """Otherwise `four_eyes` would let the caller approve those runs."""
    body = many | {"options": {"idempotencyKey": "import"}}
    async with world() as made:
        await interrupt_after_first_commit(made, monkeypatch, body)
        await call(made, "operator", "POST", "/runs/many", json=body, key="k")
        await made.client.clock.settle()
        assert [request.started_by for request in (await made.client.requests()).items] == [("operator",)] * 5
