"""Receivers and callback URLs, with what real services send."""

import json
from typing import Any, Literal
from urllib.parse import unquote_to_bytes, urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel

from osprotocol import Context, workflow
from osprotocol._services.webhooks.receivers import Receiver
from osprotocol.errors import InvalidValueError
from osprotocol.server.http.middleware import BODY_BYTES, WEBHOOK_BODY_BYTES
from osprotocol.server.inbound.bodies import read_body
from osprotocol.server.serve import make_known
from tests.server.routes.senders import SECRET, SIGN, calls, github, now_of, stripe
from tests.server.security.world import World, world

FORM = "application/x-www-form-urlencoded"
MULTIPART = (
    b'--b\r\nContent-Disposition: form-data; name="gr\xc3\xbcn"\r\n\r\nK\xc3\xb6ln\r\n\r\n'
    b'--b\r\nContent-Disposition: form-data; name="f"; filename="a.png"\r\nContent-Type: image/png\r\n\r\n'
    b"\xff\r\x00\n\r\n"
    b"--b--\r\n"
)


@pytest.mark.parametrize(
    ("body", "kind", "value"),
    [
        (b"payload=%7B%22ref%22%3A+%22a%2Bb%22%7D", FORM, {"ref": "a+b"}),
        (b"payload=%7B%7D&x=1", FORM, {"payload": "{}", "x": "1"}),
        (b"To=%2B49&Body=Gr%C3%BC%C3%9F+dich&Zip=", FORM, {"To": "+49", "Body": "Grüß dich", "Zip": ""}),
        (b"a=1&b[]=2&a=3", FORM, {"a": ["1", "3"], "b[]": ["2"]}),
        (b"city=K%F6ln", f"{FORM.upper()}; charset=ISO-8859-1", {"city": "Köln"}),
        (b"sum=5%80&charset=windows-1252", FORM, {"sum": "5€", "charset": "windows-1252"}),
        (b"charset=big&a=%C3%BC", FORM, {"charset": "big", "a": "ü"}),
        (b'{"a": "b=c"}', FORM, {"a": "b=c"}),
        ('\ufeff"ü"'.encode(), "application/json", "ü"),
        ('"ü"'.encode("utf-16"), "application/json; charset=utf-16", "ü"),
        (b"\xef\xbb\xbfa=1", FORM, {"a": "1"}),
        (b"payload=%EF%BB%BF%7B%7D", FORM, {}),
        ('"Ã¼"'.encode("latin-1"), "application/json; charset=latin-1", "Ã¼"),  # which is valid UTF-8 too
        ('"ü"'.encode("latin-1"), "application/json; charset=latin-1", "ü"),
        (
            MULTIPART,
            "multipart/form-data; boundary=b",
            {"grün": "Köln\r\n", "f": {"name": "a.png", "type": "image/png", "base64": "/w0ACg=="}},
        ),
    ],
)
def test_a_body_is_read(body: bytes, kind: str, value: Any) -> None:
    assert read_body(body, kind) == value


@pytest.mark.parametrize(
    ("body", "kind", "problem"),
    [
        (b'{"a": "b=c"', FORM, "is not JSON"),
        (b'\xef\xbb\xbf{"a": "b=c"', FORM, "is not JSON"),
        (b"payload=%7B", FORM, "is not JSON"),
        (b"a=1", "application/json", "is not JSON"),
        ('"ü"'.encode("utf-16"), "application/json", "name the right one in Content-Type"),
        (b"a=%F6", FORM, "charset 'utf-8'"),
        (b"a=1", f"{FORM}; charset=hex", "charset 'hex'"),
        (MULTIPART[:-7], "multipart/form-data; boundary=b", "not a complete"),
    ],
)
def test_a_broken_body_is_not_guessed_at(body: bytes, kind: str, problem: str) -> None:
    with pytest.raises(InvalidValueError, match=problem):
        read_body(body, kind)


@given(st.text("%=0aFg_ \t\r\n", max_size=12))
def test_a_field_is_unquoted_as_the_standard_library_does_it(text: str) -> None:
    value = unquote_to_bytes(text).decode("latin-1")
    assert read_body(f"a={text}&b=".encode(), f"{FORM}; charset=latin-1") == {"a": value, "b": ""}


class Paid(BaseModel):
    type: Literal["paid"]
    amount: int


@workflow(name="webhook.echo")
async def echo(ctx: Context, event: dict[str, Any]) -> dict[str, Any]:
    return event


@workflow(name="webhook.paid")
async def paid(ctx: Context, event: Paid) -> int:
    return event.amount


async def post(made: World, url: str, body: bytes, headers: dict[str, str]) -> Any:
    async with made.http() as http:
        answer = await http.post(url, content=body, headers=headers)
    await made.client.clock.settle()
    return answer


async def from_github(made: World, event: str, id: str, value: Any, query: str = "") -> Any:
    """In its default content type."""
    await made.services.receivers.set(Receiver("hub", "github", SECRET, None, echo.name), by="root")
    body = urlencode({"payload": json.dumps(value)}).encode()
    headers = {"Content-Type": FORM, "X-GitHub-Event": event, "X-GitHub-Delivery": id}
    return await post(made, f"/webhooks/hub{query}", body, headers | github(body, 0))


async def results(made: World) -> list[Any]:
    return [await (await made.client.get(one.id, echo)).result for one in (await made.client.runs(workflow=echo)).items]


async def test_a_ping_starts_no_run() -> None:
    async with world() as made:
        assert (await from_github(made, "ping", "d1", {"zen": "Hello."})).json() == {"runs": 0}
        assert await results(made) == []


async def test_a_run_gets_the_body_and_has_the_event_as_a_label() -> None:
    async with world() as made:
        await from_github(made, "push", "d1", {"ref": "main"})
        assert await results(made) == [{"ref": "main"}]
        assert len((await made.client.runs(label={"webhook": "hub", "event": "push", "delivery": "d1"})).items) == 1


async def test_an_envelope_has_the_name_of_the_event() -> None:
    async with world() as made:
        await from_github(made, "push", "d1", {"ref": "main"}, "?envelope=true")
        assert await results(made) == [{"event": "push", "id": "d1", "body": {"ref": "main"}}]


async def test_github_repeats_by_its_id_or_by_the_signed_body() -> None:
    """The id is not signed, so a new one does not make a copy count."""
    async with world() as made:
        sent = [("d1", 1), ("d1", 2), ("d2", 1), ("d3", 3)]
        assert [(await from_github(made, "push", id, {"n": n})).json()["runs"] for id, n in sent] == [1, 0, 0, 1]


@pytest.mark.parametrize(("scheme", "encoding"), [("stripe", "utf-8"), ("stripe", "utf-8-sig"), ("standard", "utf-8")])
async def test_a_repeat_with_another_body_is_acknowledged(scheme: str, encoding: str) -> None:
    async with world() as made:
        await made.services.receivers.set(Receiver("shop", scheme, SECRET, None, echo.name), by="root")
        for pending, runs in ((2, 1), (1, 0)):
            body = json.dumps({"id": "evt_1", "pending_webhooks": pending}).encode(encoding)
            assert (await post(made, "/webhooks/shop", body, SIGN[scheme](body, now_of(made)))).json() == {"runs": runs}
        assert await results(made) == [{"id": "evt_1", "pending_webhooks": 2}]


@pytest.mark.parametrize(("key", "start", "reason"), [(None, paid.name, "amount"), ("amount", None, "no value at")])
async def test_an_event_that_does_not_fit_is_acknowledged_recorded_and_can_be_sent_again(
    key: str | None, start: str | None, reason: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with world() as made:
        await made.services.receivers.set(Receiver("shop", "stripe", SECRET, key, start), by="root")
        body = b'{"id": "evt_1", "type": "paid"}'
        answer = await post(made, "/webhooks/shop", body, stripe(body, now_of(made)))
        assert (answer.status_code, reason in answer.json()["skipped"]) == (200, True)
        assert "skipped delivery 'evt_1' of event 'paid'" in caplog.text
        assert "resend it from the service" in caplog.text
        async with made.http("admin") as http:
            entries = (await http.get("/api/v1/audit")).json()["items"]
        assert [one["detail"]["delivery"] for one in entries if one["action"] == "receiver.skip"] == ["evt_1"]
        await made.services.receivers.set(Receiver("shop", "stripe", SECRET, None, echo.name), by="root")
        assert (await post(made, "/webhooks/shop", body, stripe(body, now_of(made)))).json() == {"runs": 1}


@pytest.mark.slow
async def test_only_an_expected_webhook_may_be_large() -> None:
    async with world() as made:
        value = {"text": "x" * 2 * BODY_BYTES}
        await from_github(made, "push", "d1", value)
        assert await results(made) == [value]
        sizes = {"nobody": 2 * BODY_BYTES, "runs/a/b?token=c": 2 * BODY_BYTES, "hub": WEBHOOK_BODY_BYTES + 1}
        for path, size in sizes.items():
            assert (await post(made, f"/webhooks/{path}", b"", {"Content-Length": str(size)})).status_code == 413


async def callback_url(made: World) -> str:
    await make_known(made.services, "http://127.0.0.1:8321")
    run = await made.client.create_run(calls, "Tides").start()
    await made.client.clock.settle()
    return str((await run.read_logs())[-1].message)


def messages(made: World) -> list[Any]:
    return [json.loads(value) for (value,) in made.services.engine.store.loop_reader.rows("SELECT value FROM messages")]


async def test_a_callback_url_answers_handshakes_without_a_message() -> None:
    grid = [{"eventType": "Microsoft.EventGrid.SubscriptionValidationEvent", "data": {"validationCode": "c"}}]
    handshakes = [
        ("&validationToken=a%3A+%3Cb%3E", b"", {}, "text/plain", "a: <b>"),
        ("", b'{"type": "url_verification", "challenge": "3eZ"}', {}, "text/plain", "3eZ"),
        ("", b"ssl_check=1&token=t", {"Content-Type": FORM}, "application/json", '{"runs":0}'),
        ("", b'{"zen": "Hello."}', {"X-GitHub-Event": "ping"}, "application/json", '{"runs":0}'),
        ("", json.dumps(grid).encode(), {}, "application/json", '{"validationResponse":"c"}'),
    ]
    async with world() as made:
        url = await callback_url(made)
        for query, body, headers, kind, text in handshakes:
            answer = await post(made, url + query, body, headers)
            assert (answer.status_code, answer.headers["content-type"].split(";")[0], answer.text) == (200, kind, text)
            assert (await post(made, url[:-1] + query, body, headers)).status_code == 401
        assert messages(made) == []


async def test_a_callback_url_takes_the_form_of_twilio_and_answers_with_twiml() -> None:
    async with world() as made:
        headers = {"Content-Type": FORM, "X-Twilio-Signature": "s"}
        answer = await post(made, await callback_url(made), b"MessageStatus=sent&pages=3", headers)
        assert answer.text.endswith("<Response/>")
        assert messages(made) == [{"MessageStatus": "sent", "pages": "3"}]


async def test_a_callback_repeats_by_the_id_of_its_event_and_not_by_that_of_its_job() -> None:
    async with world() as made:
        url = await callback_url(made) + "&envelope=true"
        for body, headers in (
            (b'{"id": "job", "type": "begun"}', {}),
            (b'{"id": "job", "type": "half"}', {}),
            (b'{"type": "done", "try": 1}', {"webhook-id": "m1"}),
            (b'{"type": "done", "try": 2}', {"webhook-id": "m1"}),
        ):
            assert (await post(made, url, body, headers)).status_code == 200
        assert [one["event"] for one in messages(made)] == ["begun", "half", "done"]
