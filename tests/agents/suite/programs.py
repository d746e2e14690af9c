"""Programs, what they can use, and what a guide says of them."""

import os
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from osprotocol import Context, Retry
from osprotocol.agents._hosted import running_step
from tests.agents.suite.scripts import Script, in_turn

EFFECTS_VARIABLE = "SUITE_EFFECTS"
"""Names the file of effects. A shell command has one with ``echo paid >> $SUITE_EFFECTS``."""
ORIGIN_HEADER = "x-suite-origin"
"""Of a request: see `origin`."""
GO_ON = "Go on?"
"""The prompt of `Run.wait`."""
_GUIDES = Path(__file__).parents[3] / "docs" / "agents"
_GENERATED = re.compile(r"(<!-- generated: suite -->\n).*?(<!-- end -->)", re.DOTALL)

before_effect: list[Callable[[], None]] = []
"""A life that is to die at an effect adds itself."""


def origin() -> str:
    """The process and the step that run here."""
    step = running_step()
    return f"{os.getpid()} {'' if step is None else step.idempotency_key + '@' + step.position}"


def effect(label: str) -> str:
    """Note that something happens now that must happen as often as with the framework alone. Returns the label."""
    for callback in before_effect:
        callback()
    with open(os.environ[EFFECTS_VARIABLE], "a", encoding="utf-8") as file:
        file.write(f"{label!r}\t{origin()}\n")
    return label


@dataclass(frozen=True)
class Question:
    """What people are asked. `kind` is ``approval``, ``input`` or ``attention``."""

    kind: str
    prompt: str
    payload: Any = None

    @property
    def tool(self) -> str | None:
        """The tool whose call is to be approved."""
        return self.payload.get("tool") if self.kind == "approval" and isinstance(self.payload, dict) else None

    @property
    def arguments(self) -> dict[str, Any]:
        """Of that call."""
        return self.payload["arguments"]


@dataclass(frozen=True)
class Reject:
    """An answer to an approval."""

    reason: str


@dataclass(frozen=True)
class Edit:
    """An answer to an approval: the call is approved with other arguments."""

    arguments: dict[str, Any]


def agree(question: Question) -> Any:
    """Approves, says yes, and lets an interrupted step run again."""
    return {"approval": True, "input": "yes", "attention": "retry"}[question.kind]


@dataclass(frozen=True)
class Program:
    """One feature of a framework.

    Attributes:
        feature: what it shows. The guide lists it if it warns or fails, and else counts it. Programs may share one.
        script: the model.
        answer: what people say: True, `Reject` or `Edit` to an approval, and the value to an input.
        asks: the tools that people must be asked about in the workflow, once for each call. Default: those that the
            program passes to `Run.decide` with the framework alone.
        parallel: requests and effects have no fixed order.
        rejected: the workflow fails with this in its message.
        warns: the log of the run has a warning with this in it. Such a program is not durable: it is not killed, and
            only its output is compared. Other programs must log no warning, except about failed steps.
        notes: the log has a warning with this in it, although the program is durable and is checked like any other.
        expected: the output, where equality alone would prove too little.
        normalize: removes from the JSON of a request what differs from run to run, such as the time.
        client_retries: whether the provider's client may retry the 429 by itself. If not, the error reaches the step,
            and the program passes `Run.retry` as the options of the model's steps.
    """

    function: Callable[[Run], Awaitable[Any]]
    feature: str
    script: Script
    answer: Callable[[Question], Any] = agree
    asks: Sequence[str] | None = None
    parallel: bool = False
    rejected: str | None = None
    warns: str | None = None
    notes: str | None = None
    expected: Any = None
    normalize: Callable[[str], str] = str
    client_retries: bool = True

    def __str__(self) -> str:
        return self.function.__name__

    @property
    def caveat(self) -> str | None:
        """What the guide's table says; None if the program simply works."""
        if self.rejected is not None:
            return f'Rejected: "{self.rejected}"'
        if self.notes is not None:
            return f'Works, and warns: "{self.notes}"'
        return None if self.warns is None else f'Warns: "{self.warns}"'


@dataclass
class Run:
    """What a program is given.

    Attributes:
        ctx: the context of the workflow; None with the framework alone.
        asked: the tools that `decide` was asked about.
    """

    program: Program
    ctx: Context | None
    asked: list[str] = field(default_factory=list)

    @property
    def retry(self) -> dict[str, Any]:
        """Options with which the step of a model survives the 429."""
        return {"retry": Retry(1, delay_ms=1)}

    async def wait(self) -> None:
        """In the workflow, leave memory here and replay. Nothing with the framework alone."""
        if self.ctx is not None:
            await self.ctx.wait_for_approval(GO_ON)

    async def host(self, code: Awaitable[Any], key: str | None = None) -> Any:
        """Await the code; in the workflow, with ``ctx.host``."""
        return await (code if self.ctx is None else self.ctx.host(code, key=key))

    def decide(self, tool: str, arguments: dict[str, Any]) -> Any:
        """With the framework alone: what people say about a call of a tool."""
        self.asked.append(tool)
        return self.program.answer(Question("approval", f"Allow {tool}?", {"tool": tool, "arguments": arguments}))

    def reply(self, prompt: str, payload: Any = None) -> Any:
        """With the framework alone: what people answer to an input."""
        return self.program.answer(Question("input", prompt, payload))


class Suite:
    """The programs of one framework.

    Args:
        module: the name of the module that has this as ``suite``.
        page: its guide below ``docs/agents``.
        **defaults: attributes of `Program`, for all programs that do not set them.
    """

    def __init__(self, module: str, *, page: str, **defaults: Any) -> None:
        self.module = module
        self.page = _GUIDES / page
        self.programs: list[Program] = []
        self._defaults = defaults

    def program(self, feature: str, script: Script | None = None, **options: Any) -> Callable[[Any], Any]:
        """Add the decorated function. The options are attributes of `Program`."""

        def add(function: Any) -> Any:
            assert function.__name__ not in map(str, self.programs), f"two programs are called {function.__name__}"
            self.programs.append(Program(function, feature, script or in_turn(), **self._defaults | options))
            return function

        return add

    def current_page(self) -> str:
        """The guide, with the summary of these programs."""
        page = self.page.read_text(encoding="utf-8")
        text, found = _GENERATED.subn(lambda part: f"{part[1]}\n{self._summary()}\n{part[2]}", page)
        assert found == 1, f"{self.page.name} needs the lines <!-- generated: suite --> and <!-- end -->"
        return text

    def _summary(self) -> str:
        """A sentence that counts the features that work, and a table of the others."""
        rows = dict.fromkeys((program.feature, program.caveat) for program in self.programs if program.caveat)
        working = {program.feature for program in self.programs} - {feature for feature, _ in rows}
        link = f"[{len(working)} tested features](../../{self.module.replace('.', '/')}.py)"
        sentence = f"{link} behave as they do with the framework alone,\neven after a crash."
        if not rows:
            return f"All {sentence}\n"
        lines = [("Feature", "In a workflow"), ("---", "---"), *rows]
        table = "".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |\n" for line in lines)
        return f"In all, {sentence} These features differ:\n\n{table}"
