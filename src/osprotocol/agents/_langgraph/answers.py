"""Gives each ``interrupt()`` the answer to its own question. LangGraph hands out a task's answers in turn.

``interrupt()`` asks its task's counter for the index of its answer. Ours reads the question from the caller's frame,
since LangGraph passes it nowhere, and returns the index of the answer that people gave to it.
"""

from __future__ import annotations

import copy
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from functools import cache, wraps
from typing import Any

from langchain_core.runnables import Runnable, RunnableConfig
from langchain_core.runnables.config import var_child_runnable_config
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.errors import GraphInterrupt
from langgraph.pregel import Pregel

from osprotocol._runtime.core.running_steps import executing_attempt
from osprotocol.agents._hosted import is_hosted, takes_new_path, warn
from osprotocol.agents._langgraph.interrupts import Scratch
from osprotocol.agents._langgraph.keys import caller, with_all_tools
from osprotocol.agents._langgraph.savers import NodeSaver
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.threads import RESUME, Thread
from osprotocol.errors import WorkflowDefinitionError

SEND, _SCRATCHPAD, _TASK = "__pregel_send", "__pregel_scratchpad", "__pregel_task_id"
"""Where a config has the function that writes to the state, the answers and the task. LangGraph has no public names."""
_ROUNDS = 3
"""How many answers in a row may be given in vain."""
_ADVICE = "compute what it asks about, such as a draft, an id or the time, in an earlier node or a task"


@contextmanager
def using(config: RunnableConfig, changes: dict[str, Any]) -> Iterator[RunnableConfig]:
    """Another config for the code in the block."""
    own: RunnableConfig = {**config, "configurable": {**config["configurable"], **changes}}
    token = var_child_runnable_config.set(own)
    try:
        yield own
    finally:
        var_child_runnable_config.reset(token)


class Answers:
    """The answers that one execution of a task has.

    Args:
        config: of the task.
        caller_by_index: the call that first got each answer. Another tool with the same question does not get it.
        discards: whether to delete the answers from the first that does not fit. Another run may resume the task,
            and would not know their questions.
    """

    def __init__(
        self, config: RunnableConfig, caller_by_index: dict[int, str] | None = None, *, discards: bool = False
    ) -> None:
        self._config, self._options, self._discards = config, config["configurable"], discards
        self._name = config["metadata"]["langgraph_node"]
        self._scratchpad, saver = self._options[_SCRATCHPAD], self._options.get(CONFIG_KEY_CHECKPOINTER)
        is_ours = isinstance(saver, Scratch | Thread | NodeSaver)
        self._questions = saver.questions.get(self._options[_TASK], {}) if is_ours else {}
        self._caller_by_index = {} if caller_by_index is None else caller_by_index
        self._used: set[int] = set()
        self._lock = threading.Lock()
        self.is_checked = self._is_matching = False

    @contextmanager
    def matching(self, *, in_graphs: bool = True) -> Iterator[RunnableConfig]:
        """The config for the task's code. `in_graphs`: also match the answers of the graphs that it calls."""
        place = [self._name, self._config["metadata"]["langgraph_step"], len(self._scratchpad.resume)]
        if not self._questions or (is_hosted() and not takes_new_path(place)):
            yield self._config
            return
        _intercept_calls()
        self._is_matching = True
        scratchpad = replace(self._scratchpad, interrupt_counter=self._index)
        token = current_answers.set(self if in_graphs else None)
        try:
            with using(self._config, {_SCRATCHPAD: scratchpad, SEND: self._send}) as config:
                yield config
        except GraphInterrupt:
            self.check()
            raise
        finally:
            current_answers.reset(token)

    def unused(self) -> list[Any]:
        """The newest answer, in a list, unless the task has used it."""
        answers = self._scratchpad.resume if self._is_matching else []
        return [] if len(answers) - 1 in self._used else answers[-1:]

    def check(self) -> None:
        """Say why people are asked again, if the task has stopped without using the newest answer.

        Raises:
            WorkflowDefinitionError: that has happened several times in a row.
        """
        unused = 0 if self.is_checked else len(self._scratchpad.resume) - 1 - max(self._used, default=-1)
        attempt = executing_attempt.get()
        is_retried = not is_hosted() and attempt is not None and not attempt.has_new_outcome  # perhaps with a repair
        if unused >= _ROUNDS and not is_retried:
            problem = f"asks another question each time it runs, so {unused} answers could not count; {_ADVICE}"
            raise WorkflowDefinitionError(self._name, problem) from None
        if unused:
            self._warn()

    def _warn(self) -> None:
        warn(
            f"{self._name!r} ran again and asked another question, so people are asked again; {_ADVICE}", in_steps=True
        )

    def _index(self) -> int:
        question, answers = digest_of(sys._getframe(1).f_locals["value"], as_shown=True), self._scratchpad.resume
        with self._lock:
            found = self._take(question)
            if found is None and (without_id := self._scratchpad.get_null_resume(True)) is not None:
                answers.append(without_id)
                found = self._take(question)
            if found is None and self._discards and (unused := set(range(len(answers))) - self._used):
                del answers[min(unused) :]
                if not self.is_checked:
                    self._warn()
            self._send([(RESUME, answers)])
            return len(answers) if found is None else found

    def _take(self, question: str) -> int | None:
        for index in range(len(self._scratchpad.resume)):
            fits = index not in self._used and self._questions.get(index, question) == question
            if fits and self._caller_by_index.setdefault(index, caller()) == caller():
                self._used.add(index)
                return index
        return None

    def _send(self, writes: Sequence[tuple[str, Any]]) -> None:
        """LangGraph would keep only the answers up to the one that was used last."""
        self._options[SEND]([(RESUME, list(self._scratchpad.resume)) if one[0] == RESUME else one for one in writes])


current_answers: ContextVar[Answers | None] = ContextVar("osprotocol_langchain_answers", default=None)


class _Matching(Runnable[Any, Any]):
    """A node that is no step. Callbacks and traces do not see this wrapper."""

    def __init__(self, node: Runnable[Any, Any]) -> None:
        self._node = node

    def invoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        with Answers(config).matching() as own:
            return self._node.invoke(input, own, **kwargs)

    async def ainvoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        discards = isinstance(config["configurable"].get(CONFIG_KEY_CHECKPOINTER), Thread)
        with Answers(config, discards=discards).matching() as own:
            return await with_all_tools(self._node.ainvoke(input, own, **kwargs), own["configurable"][_TASK])


def matching_nodes(graph: Pregel) -> dict[str, Any]:
    """The nodes for a copy of a graph that is resumed."""
    return {
        name: node if isinstance(node.bound, _Matching) else node.copy({"bound": _Matching(node.bound)})
        for name, node in graph.nodes.items()
    }


@cache
def _intercept_calls() -> None:
    """Let a graph that a resumed task calls run as such a copy. LangGraph has no hook for that."""

    def wrapped(method: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(method)
        def stream(self: Pregel, *args: Any, **options: Any) -> Any:
            if current_answers.get() is not None:
                self = copy.copy(self)
                self.nodes = matching_nodes(self)
            return method(self, *args, **options)

        return stream

    Pregel.astream, Pregel.stream = wrapped(Pregel.astream), wrapped(Pregel.stream)
