"""Interleaving: all contenders are alive and take short turns, so that the machine's drift meets all alike.

Each contender is a process group whose leader calls `workload.turns.serve`. A turn is one request and its reply.
"""

import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from workload.turns import CHANNEL_VARIABLE

from suite.environments import clean_environment
from suite.part import in_turn, progress
from suite.phases import LIMIT_S, PhaseFailedError, signal_group
from suite.places import BENCHMARKS, SOURCE
from suite.results import Results

SETTLE_S = 0.025
"""After each turn, for what a contender still does once it has handed out a result."""


class Stage(NamedTuple):
    """An action that every contender performs once in each of its turns."""

    action: str
    turns: int = 1
    arguments: tuple[int, ...] = ()


class Program(NamedTuple):
    """How a contender is started.

    Attributes:
        polls: It is busy even when idle, so its processes are suspended outside its turns.
        source: Where it imports osprotocol from.
    """

    command: Sequence[str | Path]
    polls: bool = False
    source: Path = SOURCE


def interleave(
    programs: Mapping[str, AbstractContextManager[Program]],
    stages: Sequence[Stage],
    results: Results,
    round_number: int = 0,
) -> None:
    """Start the contenders, and take them through the stages. One that fails is recorded, and the others continue.

    Args:
        programs: By contender, a context that holds the store of its program.
    """
    with ExitStack() as stack:
        players = []
        for name, program in programs.items():
            try:
                players.append(stack.enter_context(_started(name, stack.enter_context(program), results)))
            except PhaseFailedError as failure:
                results.fail(name, "start", str(failure))
        for player in players:
            player.wait_until_ready()
        for stage in stages:
            with progress(f"round {round_number + 1}, {stage.action}"):
                for number in range(stage.turns):
                    order = in_turn(players, round_number + number)
                    results.add_cycle({player.name: player.take_turn(stage) for player in order})


class _Player:
    """A running contender."""

    def __init__(
        self, name: str, polls: bool, pid: int, channel: socket.socket, read_log: Callable[[], str], results: Results
    ) -> None:
        self.name = name
        self._polls = polls
        self._pid = pid
        self._channel = channel
        self._read_log = read_log
        self._results = results
        self._has_failed = False

    def wait_until_ready(self) -> None:
        if versions := self._exchange("start", "").get("versions"):
            self._results.environments[self.name] = versions

    def take_turn(self, stage: Stage) -> dict[str, list[float]]:
        if self._has_failed:
            return {}
        reply = self._exchange(stage.action, json.dumps([stage.action, *stage.arguments]) + "\n")
        if "unsupported" in reply:
            self._results.note(self.name, stage.action.replace("_", " "), reply["unsupported"])
        return reply.get("samples", {})

    def _exchange(self, action: str, request: str) -> dict[str, Any]:
        if self._polls:
            signal_group(self._pid, signal.SIGCONT)
        try:
            reply = self._reply_to(request)
        except PhaseFailedError as failure:
            signal_group(self._pid, signal.SIGKILL)
            self._has_failed = True
            self._results.fail(self.name, action, str(failure))
            print(f"{self.name} failed:\n{self._read_log()}", file=sys.stderr)
            return {}
        time.sleep(SETTLE_S)
        if self._polls:
            signal_group(self._pid, signal.SIGSTOP)
        return reply

    def _reply_to(self, request: str) -> dict[str, Any]:
        try:
            self._channel.sendall(request.encode())
            with self._channel.makefile() as replies:
                line = replies.readline()
        except TimeoutError:
            raise PhaseFailedError(f"did not answer within {LIMIT_S:.0f} s") from None
        except ConnectionError:
            line = ""
        if not line.endswith("\n"):
            raise PhaseFailedError(self._read_log().strip().rpartition("\n")[2] or "its process ended")
        return json.loads(line)


@contextmanager
def _started(name: str, program: Program, results: Results) -> Iterator[_Player]:
    ours, theirs = socket.socketpair()
    ours.settimeout(LIMIT_S)
    with ours, tempfile.NamedTemporaryFile() as log:
        with theirs:
            process = subprocess.Popen(
                program.command,
                cwd=BENCHMARKS,
                env=clean_environment(program.source) | {CHANNEL_VARIABLE: str(theirs.fileno())},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=[theirs.fileno()],
                process_group=0,
            )
        try:
            yield _Player(name, program.polls, process.pid, ours, Path(log.name).read_text, results)
        finally:
            signal_group(process.pid, signal.SIGKILL)
            process.wait()
