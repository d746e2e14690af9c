"""One suite for all adapters. The framework alone is the oracle.

A program shows one feature of a framework. It runs once with the framework alone. Then it runs in a workflow that
leaves memory at every wait, meets a 429, is killed, and waits once more at its end, so that all of it is replayed.
Its output, the requests that the model received and its effects must be the same.

Each framework has a module of programs, ``NAME_programs.py``::

    suite = Suite(__name__, page="openai.md")

    def clerk(prompt):  # the model: a pure function from a `Prompt` to text, calls, a dict (JSON) or a `Failure`
        return call("pay", to="ann") if not prompt.results else f"Done: {prompt.results[-1]}"

    @suite.program("Function tools", clerk)
    async def function_tools(run):
        @function_tool
        def pay(to: str) -> str:
            return effect(f"paid {to}")

        agent = Agent("clerk", model="gpt-4o", tools=[pay])
        result = await (run_agent(run.ctx, agent, "Pay.") if run.ctx else Runner.run(agent, "Pay."))
        await run.wait()
        return result.final_output  # compared by its repr

``tests/agents/test_suite.py`` runs them.

- Make clients inside programs. The environment points those of OpenAI and Anthropic to the mock provider.
- The first program of a module also warms the process up, from which all lives are forked. Make it a typical one.
- The working directory is empty at the start and survives the kill. Memory does not.
- `Run` and `Program` describe the rest: answers of people, rejections, warnings, concurrency.

``python -m tests.agents.suite NAME`` writes the part between ``<!-- generated: suite -->`` and ``<!-- end -->`` in the
framework's guide: the number of features that work, and a table of the others. With ``OSP_TEST_KILLS=all``, each
program is killed at every request, effect and wait in turn. With ``OSP_TEST_POSTGRES=URL``, the runs are stored in
PostgreSQL.
"""

from tests.agents.suite.programs import Edit, Program, Question, Reject, Run, Suite, effect
from tests.agents.suite.scripts import Call, Failure, Prompt, Raw, call, in_turn

__all__ = [
    "Call", "Edit", "Failure", "Program", "Prompt", "Question", "Raw", "Reject", "Run", "Suite", "call", "effect",
    "in_turn",
]  # fmt: skip
