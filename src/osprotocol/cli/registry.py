"""Registers functions as commands. Each accepts `--db`, `--env-file` and `--json`, before or after its name."""

from __future__ import annotations

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Annotated, Any, TypeVar

import typer
from typer.core import TyperCommand, TyperOption

from osprotocol._foundation.exit import CLEANUP_S, flush_output, process_exit
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError
from osprotocol.cli.overview import Overview
from osprotocol.cli.session import Session
from osprotocol.connect import shown_url

F = TypeVar("F", bound=Callable[..., Any])
_SELECTING = ("--workflow", "--label", "--text", "--arguments", "--failure", "--parent", "--queue", "--kind", "--run")

Db = Annotated[
    list[str] | None,
    typer.Option(
        "--db",
        "--url",
        metavar="PATH",
        help="Database file or URL, or server URL. Default: OSP_URL, else the nearest .osp/runs.db.",
    ),
]
EnvFiles = Annotated[
    list[str] | None,
    typer.Option(
        "--env-file", metavar="FILE", help="Read variables from a file such as .env. The environment takes precedence."
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON: one object, or one object per line.")]
_SHARED_PARAMETERS = (
    inspect.Parameter("db", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=Db),
    inspect.Parameter("env_file", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=EnvFiles),
    inspect.Parameter("json", inspect.Parameter.KEYWORD_ONLY, default=False, annotation=Json),
)
OfWorkflow = Annotated[str | None, typer.Option("--workflow", "-w", metavar="NAME", help="Only runs of this workflow.")]
WithLabel = Annotated[
    list[str] | None, typer.Option("--label", "-l", metavar="NAME=VALUE", help="Only runs with this label. Repeatable.")
]


class RunFilter(dict[str, Any]):
    """The filter that selects the runs of a command, as keyword arguments of `Client.runs`.

    A command that has a parameter of this type gets the options --status, --workflow, --label and --text for it.
    """

    _empty: tuple[str, ...] = ()
    """The options that were given an empty value. A list ignores them, and an action rejects them."""


def _filter_from_options(
    status: Annotated[
        list[str] | None,
        typer.Option("--status", "-s", metavar="STATUS", help="Only runs with this status. Repeatable."),
    ] = None,
    workflow: OfWorkflow = None,
    label: WithLabel = None,
    text: Annotated[
        str | None,
        typer.Option(
            "--text",
            "-t",
            metavar="TEXT",
            help="Only runs with this text in the id, title, workflow, message, error or labels.",
        ),
    ] = None,
) -> RunFilter:
    options = {"status": status, "workflow": workflow, "label": label, "text": text}
    chosen = RunFilter({name: value for name, value in options.items() if value})
    chosen._empty = tuple(f"--{name}" for name, value in options.items() if value == "")
    return chosen


app = typer.Typer(
    name="osp",
    cls=Overview,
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
    env_file: EnvFiles = None,
    json: Json = False,
    version: Annotated[
        bool, typer.Option("--version", help="Print the version and exit.", is_eager=True, callback=_print_version)
    ] = False,
) -> None:
    """Start, watch and control durable workflow runs."""
    from osprotocol._foundation.root_handler import watch_logging

    context.obj = Session(_single_address(db), json, tuple(env_file or ()))
    undo = watch_logging()  # before any command imports the application
    if not process_exit.is_ours:
        context.call_on_close(undo.close)


def _session_of(root: Session, db: list[str] | None, env_files: list[str] | None, json: bool) -> Session:
    """Return the session of a command, from the options before its name and those after it."""
    return Session(_single_address(db) or root.url, json or root.json, (*root.env_files, *(env_files or ())))


def _single_address(addresses: list[str] | None) -> str | None:
    """Return the one database or server that was named, if any. `--db` and `--url` are aliases.

    Raises:
        CommandError: different values were passed, so one of them would be ignored.
    """
    distinct = list(dict.fromkeys(addresses or ()))
    if len(distinct) > 1:
        shown = ", ".join(shown_url(address) for address in distinct)
        raise CommandError(f"--db and --url are the same option; use only one of {shown}")
    return distinct[0] if distinct else None


class _Command(TyperCommand):
    """Rejects a second value for an option that selects by one. Typer would keep only the last."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line."""
        options = (one for one in self.params if isinstance(one, TyperOption))
        single = [one for one in options if one.opts[0] in _SELECTING and not one.multiple]
        if single and not ctx.resilient_parsing:
            parser = self.make_parser(ctx)
            for option in single:
                parser.add_option(obj=option, opts=option.opts, dest=option.name, action="append")
            given, _, _ = parser.parse_args(list(args))
            for option in single:
                if len(set(given.get(option.name or "", ()))) > 1:
                    raise CommandError(f"{option.opts[0]} takes one value; run the command once for each")
        return super().parse_args(ctx, args)


def group(name: str, help: str) -> typer.Typer:
    """Register a group of subcommands and return it. Pass it to `command` as `within`."""
    subcommands = typer.Typer(
        help=help,
        no_args_is_help=True,
        rich_markup_mode=None,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    app.add_typer(subcommands, name=name)
    return subcommands


async def _run_with_exit_deadline(work: Awaitable[int | None]) -> int | None:
    """Await a command, and keep threads that its steps abandoned from holding the process open afterwards."""
    code: int | None = ExitCode.ENGINE
    try:
        code = await work
        return code
    finally:
        if process_exit.has_leftovers:
            process_exit.set_deadline(CLEANUP_S, code or 0)
            flush_output()


def command(
    name: str, within: typer.Typer = app, *, kind: type[TyperCommand] | None = None, price: str = ""
) -> Callable[[F], F]:
    """Register a function, sync or async, as the command `name`. Its first parameter is the `Session`.

    The `price` of a remedy ends its help.
    """

    def decorate(function: F) -> F:
        declared = list(inspect.signature(function, eval_str=True).parameters.values())[1:]
        filter_options = inspect.signature(_filter_from_options, eval_str=True).parameters
        filter_name = next((parameter.name for parameter in declared if parameter.annotation is RunFilter), None)
        parameters = [inspect.Parameter("context", inspect.Parameter.KEYWORD_ONLY, annotation=typer.Context)]
        for parameter in declared:
            parameters += filter_options.values() if parameter.name == filter_name else [parameter]
        parameters += _SHARED_PARAMETERS
        signature = inspect.Signature([one.replace(kind=inspect.Parameter.KEYWORD_ONLY) for one in parameters])

        @functools.wraps(function)
        def invoke(context: typer.Context, **values: Any) -> Any:
            session = _session_of(context.obj, values.pop("db"), values.pop("env_file"), values.pop("json"))
            if filter_name is not None:
                values[filter_name] = _filter_from_options(**{name: values.pop(name) for name in filter_options})
            try:
                if inspect.iscoroutinefunction(function):
                    return asyncio.run(_run_with_exit_deadline(function(session, **values)))
                return function(session, **values)
            except BrokenPipeError:
                raise PipeClosedError from None  # Typer would exit with code 1, which means a failed run

        invoke.__signature__ = signature  # type: ignore[attr-defined]
        invoke.__annotations__ = {name: one.annotation for name, one in signature.parameters.items()}
        del invoke.__wrapped__
        if price:
            invoke.__doc__ = f"{inspect.getdoc(function)}\n\n{price.capitalize()}."
        within.command(name, cls=kind or _Command)(invoke)
        return function

    return decorate
