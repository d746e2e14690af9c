"""The parts of the interpreter, without an attempt, a worker or a store."""

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock, create_autospec

from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.claim import Claim, Owner
from osprotocol._runtime.core.diagnostics import Diagnostics
from osprotocol._runtime.core.driver import LoopUsage, drive
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.pending_work import PendingWork
from osprotocol._runtime.core.run_scope import RunScope
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.start_barrier import StartBarrier
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.core.write_buffer import WriteBuffer
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.reader import read_journal
from osprotocol.testing import VirtualClock

_unfinished = set()
"""The tasks of suspended branches. The loop references them weakly, and cancels them only after the test."""


def events_of(*records):
    """Events for (type, position, name, digest, value), after a claim by the code "old"."""
    rows = [("run.claimed", None, None, None, '{"code":"old"}'), *records]
    return [Event(number, 0, row[0], None, *row[1:4], None, row[4]) for number, row in enumerate(rows, 1)]


def completed(position, name="pay", digest=None):
    return "step.completed", position, name, digest, "1"


class Rig:
    def __init__(self, *records, strict=False, **state):
        self.writes, self.pump = [], Mock()
        self.owner = owner = create_autospec(Owner, instance=True)
        owner.loop, owner.clock, owner.linger_s = asyncio.get_running_loop(), VirtualClock(), 3_600
        owner.writer = SimpleNamespace(round=0, put=lambda write, lazy: self.writes.append(write))
        owner.store = Mock()
        owner.keep_warm.return_value = False
        self.cursor = ReplayCursor(read_journal(events_of(*records)))
        workflow = SimpleNamespace(name="flow", strict=strict)
        self.claim = Claim(owner, workflow, RunState(id="run", key=1, epoch=1, owner=1, event=2, **state))
        self.scheduler = Scheduler(self.claim, self.pump)
        self.barrier = StartBarrier(self.scheduler, self.cursor)
        self.write_buffer = WriteBuffer(self.scheduler, self.cursor)
        self.pending_work = PendingWork(self.barrier, self.cursor)
        self.eviction = Eviction(self.barrier, self.write_buffer, self.cursor, self.pending_work)
        self.journal = Journal(self.cursor, self.barrier, self.write_buffer, self.eviction)
        self.scope = RunScope(self.journal, self.barrier)
        self.diagnostics = Diagnostics(self.scheduler)

    @property
    def sent(self):
        """The class names of the queued commands, and the types of the queued records."""
        commands = [write.entries or [write.command] for write in self.writes]
        return [getattr(one, "type", type(one).__name__) for some in commands for one in some]

    def commit(self, error=None):
        """Finish the oldest write."""
        write = self.writes.pop(0)
        write.error, write.result = error, None
        write.finished()

    async def start(self, code=None):
        """Run `code(branch)` until it is suspended. The branch's task returns what it returns or raises."""
        branch, begun = Branch("", None, None), asyncio.Event()

        async def execute():
            begun.set()
            coroutine = code(branch) if code else self.scheduler.wait_on(branch, Wait())
            try:
                return await drive(coroutine, branch, LoopUsage(), self.eviction, self.scope, self.diagnostics)
            except BaseException as error:  # noqa: BLE001 - signals are results here
                return error

        self.scheduler.add(branch, execute())
        _unfinished.add(branch.task)
        branch.task.add_done_callback(_unfinished.discard)
        await begun.wait()
        return branch
