"""A client whose worker has died unnoticed, as on PostgreSQL between two heartbeats."""

from osprotocol import Cancel, Context, testing, workflow
from osprotocol._engine.worker import callback_fallback


async def test_a_closing_client_calls_what_a_silent_worker_has_not_claimed(monkeypatch):
    calls = []

    @workflow(name="standby_order", cancel=Cancel(after_cancel=lambda: calls.append("cancelled")))
    async def order(ctx: Context) -> None:
        pass

    monkeypatch.setattr(callback_fallback, "_MAX_CLOSING_WATCH_S", 0)
    monkeypatch.setattr(callback_fallback, "_MAX_SILENCE_S", 3_600)
    async with testing.connect() as worker, testing.connect(beside=worker, worker=False) as client:
        await worker.crash()
        liveness = type(client._engine.store.liveness)
        monkeypatch.setattr(liveness, "is_alive", lambda *_: True)
        monkeypatch.setattr(liveness, "is_surely_alive", lambda *_: False)
        await (await client.start(order)).cancel()
        await client.clock.settle()
        assert calls == []
    assert calls == ["cancelled"]
