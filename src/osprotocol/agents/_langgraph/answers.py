"""Gives each ``interrupt()`` the answer to its own question. LangGraph hands out a task's answers in turn.

``interrupt()`` asks its task's counter for the index of its answer. Ours reads the question from the caller's frame,
since LangGraph passes it nowhere, and returns the index of the answer that people gave to it.
"""

from __future__ import annotations

import copy
import inspect
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

from langchain_core.runnables import Runnable, RunnableConfig
from langgraph.constants import CONFIG_KEY_CHECKPOINTER
from langgraph.errors import GraphInterrupt
from langgraph.pregel import Pregel
from langgraph.types import interrupt

from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._hosted import is_hosted, key_prefix, setting, takes_new_path, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.config import SCRATCHPAD, SEND, intercepting, options_of, using
from osprotocol.agents._langgraph.keys import caller, model_call, note, with_all_tools
from osprotocol.agents._langgraph.savers import NodeSaver
from osprotocol.agents._langgraph.scratch import Scratch
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.threads import RESUME, Questions, Thread
from osprotocol.errors import WorkflowDefinitionError

_ROUNDS = 3
"""How many answers in a row may be given in vain."""
_ADVICE = "compute what it asks about, such as a draft, an id or the time, in an earlier node or a task"

_code = inspect.unwrap(interrupt).__code__
require_internal("interrupt_counter" in _code.co_names, "langgraph", "the counter in interrupt()")
require_internal("value" in _code.co_varnames, "langgraph", "the parameter value of interrupt()")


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
        self._config, self._options, self._discards = config, options_of(config), discards
        self._name = config["metadata"]["langgraph_node"]
        self._scratchpad, saver = self._options[SCRATCHPAD], self._options.get(CONFIG_KEY_CHECKPOINTER)
        by_task = saver.questions if isinstance(saver, Scratch | Thread | NodeSaver) else Questions()
        self.task = config["metadata"]["langgraph_checkpoint_ns"].rpartition(":")[2]
        self._questions, self._is_of_step = by_task.get(self.task, {}), caller_by_index is not None
        self._root = key_prefix()
        self._caller_by_index = {} if caller_by_index is None else caller_by_index
        self._used: set[int] = set()
        self._lock = threading.Lock()
        self.is_checked = self._is_matching = False

    @contextmanager
    def matching(self) -> Iterator[RunnableConfig]:
        """The config for the task's code. The graphs that it calls get matching answers too."""
        place = [self._name, self._config["metadata"]["langgraph_step"], len(self._scratchpad.resume)]
        if not self._questions or (is_hosted() and not takes_new_path(place)):
            yield self._config
            return
        self._is_matching = True
        changes = {SCRATCHPAD: replace(self._scratchpad, interrupt_counter=self._index), SEND: self._send}
        try:
            with setting(current_answers, self), intercepting(_call_graph), using(self._config, changes) as config:
                yield config
        except GraphInterrupt:
            self.check()
            raise

    def use(self, marks: Sequence[str]) -> bool:
        """Use up the answers of a finished call, if they still stand. A fork may have others."""
        index_by_mark = {self._mark(index): index for index in range(len(self._scratchpad.resume))}
        if stand := set(marks) <= {self._root, *index_by_mark}:
            self._used |= {index for mark, index in index_by_mark.items() if mark in marks}
        return stand

    def _mark(self, index: int) -> str:
        """Identify an answer. The step cannot see one in an inner graph, so that stands until the run is forked."""
        return digest_of([index, self._scratchpad.resume[index]]) if self._is_of_step else self._root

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
        run = workflow_run()
        # A retry may come with a repair.
        is_retried = not is_hosted() and run is not None and not run.has_new_outcome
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
        asker = caller() or (call.place if (call := model_call.get()) else "")
        for index in range(len(self._scratchpad.resume)):
            fits = index not in self._used and self._questions.get(index, question) == question
            if fits and self._caller_by_index.setdefault(index, asker) in (asker, caller()):
                note("answers", self._mark(index))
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
        with (answers := Answers(config, discards=discards)).matching() as own:
            return await with_all_tools(self._node.ainvoke(input, own, **kwargs), answers.task)


def matching_nodes(graph: Pregel) -> dict[str, Any]:
    """The nodes for a copy of a graph that is resumed."""
    return {
        name: node if isinstance(node.bound, _Matching) else node.copy({"bound": _Matching(node.bound)})
        for name, node in graph.nodes.items()
    }


def unmatched(node: Any) -> Any:
    """A node as it was before `matching_nodes`."""
    return node._node if isinstance(node, _Matching) else node


def _call_graph(_: str, method: Callable[..., Any], graph: Pregel, /, *args: Any, **options: Any) -> Any:
    """Let a graph that a resumed task calls run as such a copy."""
    graph = copy.copy(graph)
    graph.nodes = matching_nodes(graph)
    return method(graph, *args, **options)
