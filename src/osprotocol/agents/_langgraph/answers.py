"""Makes sure that each ``interrupt()`` in a LangGraph node gets the answer to its own question.

LangGraph resumes a *task*, which is one invocation of a node, by running it again from its start. It keeps the answers
in the list ``resume`` of the task's *scratchpad*, and hands them out in order. If the node asks something else this
time, or parallel tools ask in another order, an approval would go to the wrong question.

``interrupt()`` gets the index of its answer from the scratchpad's ``interrupt_counter``. `Answers` replaces that
counter with a function that finds the answer by its question. If no answer fits, the task is interrupted, and people
are asked again. The checkpointer knows which question each answer is for (`Questions` in `threads.py`).

For example, a node asks "Pay 5?" and gets True. If it asks "Pay 7?" when it runs again, that True stays unused.
A node that is a step runs inside `Answers.matching`; other nodes get there through `matching_nodes`.
"""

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

from osprotocol._legacy.agents import takes_new_path
from osprotocol._runtime.adapters import workflow_run
from osprotocol.agents._hosted import is_hosted, key_prefix, setting, warn
from osprotocol.agents._internals import require_internal
from osprotocol.agents._langgraph.config import (
    SCRATCHPAD,
    SEND,
    checked_configurable,
    intercepting_graphs,
    overriding_config,
)
from osprotocol.agents._langgraph.keys import current_requested_call, joining_tools, note_for_call, running_call_name
from osprotocol.agents._langgraph.savers import NodeSaver
from osprotocol.agents._langgraph.scratch import ScratchSaver
from osprotocol.agents._langgraph.state import digest_of
from osprotocol.agents._langgraph.threads import RESUME, Questions, ThreadSaver
from osprotocol.errors import WorkflowDefinitionError

_MAX_UNUSED_ANSWERS = 3
"""The number of unused answers in a row at which a node fails, instead of asking yet again."""
_ADVICE = "compute what it asks about, such as a draft, an id or the time, in an earlier node or a task"

# `Answers._next_answer_index` relies on these two details of the source of ``interrupt()``.
_code = inspect.unwrap(interrupt).__code__
require_internal("interrupt_counter" in _code.co_names, "langgraph", "the counter in interrupt()")
require_internal("value" in _code.co_varnames, "langgraph", "the parameter value of interrupt()")


class Answers:
    """Matches the answers of a task to the questions that one execution of the task asks.

    Run the task's code inside `matching`.

    Args:
        config: LangGraph's config for the task.
        caller_by_index: for each answer, the name of the tool call that first got it, so that another tool with the
            same question does not get it. It is updated in place. Only the step of a node passes it (`steps.py`), and
            keeps it between executions.
        discards: whether to delete the first unused answer and all later ones when a question finds no answer. This is
            for tasks in the user's checkpointer: another run may resume them, and would not know the questions of those
            answers.

    Attributes:
        task: LangGraph's id of the task.
        is_checked: set by `_langchain/tools.py` once a tool's step has checked for unused answers, so that the
            surrounding node does not.
        _question_by_index: a digest of the question for each answer, by index. It is empty unless the task was resumed.
        _is_of_step: whether the task is a step's own node, and not, for example, a node of a graph inside that step.
        _key_prefix: the prefix of the run's idempotency keys, which changes in a fork.
        _used_indexes: the indexes of the answers that this execution has used.
    """

    def __init__(
        self, config: RunnableConfig, caller_by_index: dict[int, str] | None = None, *, discards: bool = False
    ) -> None:
        self._config = config
        self._configurable = checked_configurable(config)
        self._discards = discards
        self._node_name = config["metadata"]["langgraph_node"]
        self._scratchpad = self._configurable[SCRATCHPAD]
        saver = self._configurable.get(CONFIG_KEY_CHECKPOINTER)
        questions_by_task = (
            saver.questions if isinstance(saver, ScratchSaver | ThreadSaver | NodeSaver) else Questions()
        )
        # A task's namespace ends in ``NODE:TASK_ID``.
        self.task = config["metadata"]["langgraph_checkpoint_ns"].rpartition(":")[2]
        self._question_by_index = questions_by_task.get(self.task, {})
        self._is_of_step = caller_by_index is not None
        self._key_prefix = key_prefix()
        self._caller_by_index = {} if caller_by_index is None else caller_by_index
        self._used_indexes: set[int] = set()
        self._lock = threading.Lock()
        self.is_checked = self._is_matching = False

    @contextmanager
    def matching(self) -> Iterator[RunnableConfig]:
        """Yield the config for the task's code, in which answers are matched to their questions.

        This also applies to graphs that the code calls. The config is unchanged if the task was not resumed, or if a
        pass that did not match answers has come this far.
        """
        code_point = [self._node_name, self._config["metadata"]["langgraph_step"], len(self._scratchpad.resume)]
        is_resumed = bool(self._question_by_index)
        if not is_resumed or (is_hosted() and not takes_new_path(code_point)):
            yield self._config
            return
        self._is_matching = True
        changes = {SCRATCHPAD: replace(self._scratchpad, interrupt_counter=self._next_answer_index), SEND: self._send}
        try:
            with (
                setting(current_answers, self),
                intercepting_graphs(_call_graph),
                overriding_config(self._config, changes) as config,
            ):
                yield config
        except GraphInterrupt:
            self.check()
            raise

    def use(self, marks: Sequence[str]) -> bool:
        """Count the answers of a finished tool call as used, and return whether the call can be skipped.

        `marks` identify those answers; see `_mark`. Return False, and change nothing, if any of those answers
        no longer applies, as may happen in a fork.
        """
        index_by_mark = {self._mark(index): index for index in range(len(self._scratchpad.resume))}
        valid_marks = {self._key_prefix, *index_by_mark}
        if not valid_marks.issuperset(marks):
            return False
        self._used_indexes |= {index for mark, index in index_by_mark.items() if mark in marks}
        return True

    def _mark(self, index: int) -> str:
        """Return a stable identifier of an answer, for the record of the tool call that uses it.

        A step cannot see the answers of an inner graph. Those are identified by the run's key prefix instead, so they
        count as valid until the run is forked.
        """
        return digest_of([index, self._scratchpad.resume[index]]) if self._is_of_step else self._key_prefix

    def unused(self) -> list[Any]:
        """Return a list with the newest answer if the task has not used it, or else an empty list."""
        if not self._is_matching:
            return []
        answers = self._scratchpad.resume
        newest_index = len(answers) - 1
        return [] if newest_index in self._used_indexes else answers[-1:]

    def check(self) -> None:
        """Warn that people are asked again, if the task was interrupted without having used its newest answer.

        Raises:
            WorkflowDefinitionError: that has happened `_MAX_UNUSED_ANSWERS` times in a row.
        """
        # Count the answers after the last one that was used.
        first_unused_index = max(self._used_indexes, default=-1) + 1
        unused_count = 0 if self.is_checked else len(self._scratchpad.resume) - first_unused_index
        run = workflow_run()
        # A retry of the run may come with fixed code, so do not fail again before there is a new outcome.
        is_retried = not is_hosted() and run is not None and not run.has_new_outcome
        if unused_count >= _MAX_UNUSED_ANSWERS and not is_retried:
            problem = f"asks another question each time it runs, so {unused_count} answers could not count; {_ADVICE}"
            raise WorkflowDefinitionError(self._node_name, problem) from None
        if unused_count:
            self._warn()

    def _warn(self) -> None:
        warn(
            f"{self._node_name!r} ran again and asked another question, so people are asked again; {_ADVICE}",
            in_steps=True,
        )

    def _next_answer_index(self) -> int:
        """Return the index of the answer for the calling ``interrupt()``. This is the replaced counter.

        If no answer fits, return the index past the end of the list, which makes ``interrupt()`` raise
        `GraphInterrupt`.
        """
        # LangGraph does not pass the question to the counter, so read it from the frame of ``interrupt(value)``.
        question = digest_of(sys._getframe(1).f_locals["value"], as_shown=True)
        answers = self._scratchpad.resume
        with self._lock:
            index = self._take(question)
            # ``Command(resume=value)`` names no interrupt. LangGraph keeps that value apart, and True consumes it.
            if index is None and (unaddressed_answer := self._scratchpad.get_null_resume(True)) is not None:
                answers.append(unaddressed_answer)
                index = self._take(question)
            if index is None and self._discards:
                self._discard_unused_answers()
            # Write the answers to the checkpoint, even if ``interrupt()`` is about to raise.
            self._send([(RESUME, answers)])
            return len(answers) if index is None else index

    def _discard_unused_answers(self) -> None:
        """Delete the task's first unused answer and all later ones; see the argument `discards`."""
        answers = self._scratchpad.resume
        unused_indexes = set(range(len(answers))) - self._used_indexes
        if not unused_indexes:
            return
        del answers[min(unused_indexes) :]
        if not self.is_checked:
            self._warn()

    def _take(self, question: str) -> int | None:
        """Use up the first answer that fits the digest of a question, and return its index, or None if none fits.

        An answer fits if it is unused, was given for this question or an unknown one, and belongs to no other tool
        call.
        """
        # The asker is the running tool, or else the tool call whose middleware is running. It is empty for the node's
        # own code.
        running_tool = running_call_name()
        requested_call = current_requested_call.get()
        asker = running_tool or ("" if requested_call is None else requested_call.record_id)
        for index in range(len(self._scratchpad.resume)):
            is_for_question = self._question_by_index.get(index, question) == question
            if index in self._used_indexes or not is_for_question:
                continue
            # An answer that has no owner yet becomes the asker's.
            owner = self._caller_by_index.setdefault(index, asker)
            if owner in (asker, running_tool):
                # The tool call's record keeps the mark, for `use` in a later execution.
                note_for_call("answers", self._mark(index))
                self._used_indexes.add(index)
                return index
        return None

    def _send(self, writes: Sequence[tuple[str, Any]]) -> None:
        """Pass the task's writes, as pairs of channel and value, on to LangGraph, always with all of its answers.

        ``interrupt()`` writes only the answers up to the one that it returns, which would lose the later ones.
        """
        self._configurable[SEND](
            [(RESUME, list(self._scratchpad.resume)) if write[0] == RESUME else write for write in writes]
        )


current_answers: ContextVar[Answers | None] = ContextVar("osprotocol_langchain_answers", default=None)
"""The answers of the resumed task that is executing, or None if answers are not being matched."""


class _Matching(Runnable[Any, Any]):
    """Wraps a node that is not a step, to match its answers. Callbacks and traces do not see the wrapper."""

    def __init__(self, node: Runnable[Any, Any]) -> None:
        self._node = node

    def invoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        with Answers(config).matching() as matching_config:
            return self._node.invoke(input, matching_config, **kwargs)

    async def ainvoke(self, input: Any, config: Any = None, **kwargs: Any) -> Any:
        discards = isinstance(config["configurable"].get(CONFIG_KEY_CHECKPOINTER), ThreadSaver)
        answers = Answers(config, discards=discards)
        with answers.matching() as matching_config:
            # After an interrupt, `joining_tools` waits for the task's other running tools.
            return await joining_tools(self._node.ainvoke(input, matching_config, **kwargs), answers.task)


def matching_nodes(graph: Pregel) -> dict[str, Any]:
    """Return copies of a graph's nodes that match their answers, for a copy of the graph that is resumed."""
    return {
        name: node if isinstance(node.bound, _Matching) else node.copy({"bound": _Matching(node.bound)})
        for name, node in graph.nodes.items()
    }


def without_matching(node: Any) -> Any:
    """Return a node's runnable without the wrapper that `matching_nodes` may have added."""
    return node._node if isinstance(node, _Matching) else node


def _call_graph(_: str, method: Callable[..., Any], graph: Pregel, /, *args: Any, **options: Any) -> Any:
    """Call a method of a graph on a copy whose nodes match their answers, for `intercepting_graphs`."""
    graph = copy.copy(graph)
    graph.nodes = matching_nodes(graph)
    return method(graph, *args, **options)
