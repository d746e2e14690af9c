"""How a function becomes a command: every one gets `--db` and `--json`, before or after its name."""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Annotated, Any, TypeVar

import typer

from osprotocol._exit import CLEANUP_S, flush_output, process_exit
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError
from osprotocol.cli.session import Session

F = TypeVar("F", bound=Callable[..., Any])

Db = Annotated[
    list[str] | None,
    typer.Option(
        "--db",
        "--url",
        metavar="PATH",
        help="Database file or URL, or server URL. Default: OSP_URL, else the nearest .osp/runs.db.",
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON: one object, or one object per line.")]


class Chosen(dict[str, Any]):
    """The runs that a command is about, as `Client.list` takes them.

    A command that has a parameter of this type gets the options --status, --workflow, --label and --text for it.
    """


def _choose(
    status: Annotated[
        list[str] | None,
        typer.Option("--status", "-s", metavar="STATUS", help="Only runs with this status. Repeatable."),
    ] = None,
    workflow: Annotated[
        str | None, typer.Option("--workflow", "-w", metavar="NAME", help="Only runs of this workflow.")
    ] = None,
    label: Annotated[
        list[str] | None,
        typer.Option("--label", "-l", metavar="NAME=VALUE", help="Only runs with this label. Repeatable."),
    ] = None,
    text: Annotated[
        str | None,
        typer.Option(
            "--text",
            "-t",
            metavar="TEXT",
            help="Only runs with this text in the id, title, workflow, message, error or labels.",
        ),
    ] = None,
) -> Chosen:
    given = {"status": status, "workflow": workflow, "label": label, "text": text}
    return Chosen({name: value for name, value in given.items() if value})


app = typer.Typer(
    name="osp",
    help="Start, watch and control durable workflow runs.",
    no_args_is_help=True,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)


def _print_version(wanted: bool) -> None:
    if wanted:
        from osprotocol import __version__
        from osprotocol.cli.output import write

        write(f"osprotocol {__version__}")
        raise typer.Exit


@app.callback()
def settings(
    context: typer.Context,
    db: Db = None,
    json: Json = False,
    version: Annotated[
        bool, typer.Option("--version", help="Print the version and exit.", is_eager=True, callback=_print_version)
    ] = False,
) -> None:
    """Start, watch and control durable workflow runs."""
    context.obj = Session(_one(db), json)


def _one(places: list[str] | None) -> str | None:
    """The place that was named; `--db` and `--url` are two words for the same.

    Raises:
        CommandError: several were named, so that one of them would be ignored.
    """
    named = list(dict.fromkeys(places or ()))
    if len(named) > 1:
        raise CommandError(f"--db and --url are the same option; use only one of {', '.join(named)}")
    return named[0] if named else None


def group(name: str, help: str) -> typer.Typer:
    """A command that has commands: `command` takes it as `within`."""
    made = typer.Typer(
        help=help,
        no_args_is_help=True,
        rich_markup_mode=None,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    app.add_typer(made, name=name)
    return made


async def _then_exit(work: Awaitable[int | None]) -> int | None:
    """Do the work of a command. Threads that its steps left behind must not keep the process alive after it."""
    code: int | None = ExitCode.ENGINE
    try:
        code = await work
        return code
    finally:
        if process_exit.has_leftovers:
            process_exit.set_deadline(CLEANUP_S, code or 0)
            flush_output()


def command(name: str, within: typer.Typer = app) -> Callable[[F], F]:
    """Make a function, whose first parameter is the `Session`, the command of that name. It may be async."""

    def decorate(function: F) -> F:
        own = list(inspect.signature(function, eval_str=True).parameters.values())[1:]
        choosing = inspect.signature(_choose, eval_str=True).parameters
        chosen = next((parameter.name for parameter in own if parameter.annotation is Chosen), None)
        parameters = [inspect.Parameter("context", inspect.Parameter.KEYWORD_ONLY, annotation=typer.Context)]
        for parameter in own:
            parameters += choosing.values() if parameter.name == chosen else [parameter]
        parameters.append(inspect.Parameter("db", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=Db))
        parameters.append(inspect.Parameter("json", inspect.Parameter.KEYWORD_ONLY, default=False, annotation=Json))
        signature = inspect.Signature([one.replace(kind=inspect.Parameter.KEYWORD_ONLY) for one in parameters])

        @functools.wraps(function)
        def invoke(context: typer.Context, db: list[str] | None, json: bool, **values: Any) -> Any:
            given: Session = context.obj
            session = Session(_one(db) or given.url, json or given.json)
            if chosen is not None:
                values[chosen] = _choose(**{name: values.pop(name) for name in choosing})
            try:
                if inspect.iscoroutinefunction(function):
                    return asyncio.run(_then_exit(function(session, **values)))
                return function(session, **values)
            except BrokenPipeError:
                raise PipeClosedError from None  # Typer would make exit code 1 of it, a failed run

        invoke.__signature__ = signature  # type: ignore[attr-defined]
        invoke.__annotations__ = {name: one.annotation for name, one in signature.parameters.items()}
        del invoke.__wrapped__
        within.command(name)(invoke)
        return function

    return decorate
