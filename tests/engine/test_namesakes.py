"""Two applications on one database that use the same name."""

import pytest

from osprotocol import task, testing


@pytest.mark.parametrize(("module", "is_warned"), [("billing.jobs", True), ("shop.jobs", False), ("jobs", False)])
async def test_a_worker_warns_of_its_name_in_a_different_module_of_another(module, is_warned, caplog, monkeypatch):
    @task(name="namesake")
    def cleanup() -> None: ...

    monkeypatch.setattr(cleanup.function, "__module__", "shop.jobs")
    async with testing.connect() as first:
        first._engine._membership.stop_checks()  # it would publish the other module
        cleanup.function.__module__ = module
        async with testing.connect(beside=first):
            assert ("one schema per application" in caplog.text) == is_warned
