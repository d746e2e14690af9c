"""What code may not do with its context."""

import asyncio

import pytest

from osprotocol._introspection.call_sites import called
from osprotocol._runtime.signals import Unwind
from osprotocol.errors import ForeignAwaitError, NotAwaitedError, WrongTaskError
from tests.runtime.rig import Rig


async def test_the_first_misuse_outranks_what_the_code_raises():
    diagnostics = Rig().diagnostics
    first = diagnostics.record(WrongTaskError("first"))
    diagnostics.record(WrongTaskError("second"))
    assert diagnostics.final_error(ValueError()) is first


async def test_code_may_not_return_with_an_unawaited_operation():
    diagnostics = Rig().diagnostics
    diagnostics.unawaited[1] = called("ctx.step")
    assert isinstance(diagnostics.final_error(None), NotAwaitedError)


@pytest.mark.parametrize(("signals", "ignores"), [(10, False), (100, True)])
async def test_code_that_swallows_many_signals_is_given_up(signals, ignores):
    (rig := Rig()).eviction.fence()
    for _ in range(signals):
        with pytest.raises(Unwind):
            rig.diagnostics.reject_operation()
    assert rig.diagnostics.ignores_unwind == ignores


async def test_a_strict_workflow_gets_an_error_at_a_foreign_await():
    branch = await Rig(strict=True).start(lambda _: asyncio.Event().wait())
    assert isinstance(await branch.task, ForeignAwaitError)
