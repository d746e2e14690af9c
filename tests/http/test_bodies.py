"""What a client sends is what the server reads."""

from osprotocol import Cancel, Retry, RunOptions, Timeout
from osprotocol._http.bodies import start_body
from osprotocol.protocol.http import StartBody


def test_options_arrive_as_they_were_given() -> None:
    """None too, where it is not the default: here it means that no delay is too long."""
    options = RunOptions(
        timeout=Timeout(ms=5, clock="wall"),
        retry=Retry(attempts=2, max_delay_ms=None),
        cancel=Cancel(graceful=False),
        labels={"city": "Tokyo"},
        idempotency_key="k",
    )
    body = StartBody.model_validate_json(start_body("publish", b'"Tokyo"', options), strict=True)
    assert (body.input, body.options) == ("Tokyo", options)
