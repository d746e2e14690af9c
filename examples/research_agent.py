"""An agent that researches a folder. It writes files only if you agree, and you can kill it at any time.

    pip install '.[pydantic-ai]'
    osp run examples/research_agent.py:research folder=docs question="What can I do with a run?" --key research

The terminal asks before a file is written. Kill the process whenever you like: the same command continues the run, and
neither asks the model again nor reads a file again. MODEL names the model, as PROVIDER:NAME. Without it, a script
stands in.
"""

import os
from pathlib import Path

from pydantic_ai import Agent, ModelRetry, RunContext
from pydantic_ai.messages import ModelMessage, ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import AgentInfo, FunctionModel

from osprotocol import Context, workflow
from osprotocol.agents.pydantic_ai import Durable

MOST_FILES = 200
MOST_CHARACTERS = 20_000


def scripted(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    """Lists the files, reads the first three, and writes a report about them."""
    results = [part for message in messages for part in message.parts if isinstance(part, ToolReturnPart)]
    if not results:
        return ModelResponse([ToolCallPart("list_files", {})])
    if len(results) == 1:
        return ModelResponse([ToolCallPart("read_file", {"name": name}) for name in results[0].content[:3]])
    if results[-1].tool_name == "read_file":
        lines = [f"- {str(result.content).partition(chr(10))[0]}" for result in results[1:]]
        return ModelResponse([ToolCallPart("write_file", {"name": "REPORT.md", "text": "\n".join(lines)})])
    return ModelResponse([TextPart(str(results[-1].content))])


agent = Agent(
    os.environ.get("MODEL") or FunctionModel(scripted),
    name="researcher",
    deps_type=Path,
    instructions="Answer the question from the files of the folder. Write what you find to REPORT.md.",
    capabilities=[Durable()],
)


def inside(folder: Path, name: str) -> Path:
    """A file of the folder; the model is told if it is none."""
    path = (folder / name).resolve()
    if not path.is_relative_to(folder.resolve()):
        raise ModelRetry(f"{name} is outside of the folder")
    return path


@agent.tool
def list_files(ctx: RunContext[Path]) -> list[str]:
    """List the text files of the folder."""
    found = (path for path in sorted(ctx.deps.rglob("*")) if path.suffix in {".md", ".py", ".txt"} and path.is_file())
    return [path.relative_to(ctx.deps).as_posix() for path in found][:MOST_FILES]


@agent.tool
def read_file(ctx: RunContext[Path], name: str) -> str:
    """Read a file."""
    path = inside(ctx.deps, name)
    if not path.is_file():
        raise ModelRetry(f"there is no file {name}")
    return path.read_text(encoding="utf-8", errors="replace")[:MOST_CHARACTERS]


@agent.tool(requires_approval=True)
def write_file(ctx: RunContext[Path], name: str, text: str) -> str:
    """Write a file."""
    inside(ctx.deps, name).write_text(text, encoding="utf-8")
    return f"{name} is written"


@workflow
async def research(ctx: Context, folder: str, question: str) -> str:
    """Answer a question about the files of a folder."""
    result = await ctx.host(agent.run(question, deps=Path(folder)))
    return result.output
