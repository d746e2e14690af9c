"""Turns functions into commands of `osp`, and defines the options that all commands share.

The modules in `cli/commands/` decorate their functions with `command`. Such a function takes a `Session` first, may be
async, and may return an exit code. Typer derives a command's options from its signature, so `command` registers a
wrapper whose signature adds ``--db``, ``--env-file`` and ``--json``. These are also accepted before the command's name,
where `settings` receives them.
"""

import asyncio
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperOption

from osprotocol._foundation.exit import CLEANUP_S, flush_output, process_exit
from osprotocol.cli.exits import CommandError, ExitCode, PipeClosedError
from osprotocol.cli.overview import Overview
from osprotocol.cli.session import Session
from osprotocol.connect import shown_url
lazy from osprotocol import __version__
lazy from osprotocol.cli.output import write

_SELECTOR_OPTIONS = (
    "--workflow",
    "--label",
    "--text",
    "--arguments",
    "--failure",
    "--parent",
    "--queue",
    "--kind",
    "--run",
)
"""The options that select what a command acts on. `_Command` rejects conflicting values for them."""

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

    _empty_options: tuple[str, ...] = ()
    """The options whose value was "", as from an unset shell variable.

    A command that lists runs ignores them. A command that changes runs rejects them, because it would otherwise act on
    more runs than intended.
    """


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
    """Build a `RunFilter`. `command` copies this signature into each command that takes a filter."""
    options = {"status": status, "workflow": workflow, "label": label, "text": text}
    run_filter = RunFilter({name: value for name, value in options.items() if value})
    run_filter._empty_options = tuple(f"--{name}" for name, value in options.items() if value == "")
    return run_filter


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
    # Typer calls this function before any command, with the options that precede the command's name. The command's own
    # context inherits `obj`.
    context.obj = Session(url=_single_address(db), json=json, env_files=tuple(env_file or ()))


def _session_of(root: Session, db: list[str] | None, env_files: list[str] | None, json: bool) -> Session:
    """Return the session of a command, from the options before its name and those after it."""
    return Session(
        url=_single_address(db) or root.url, json=json or root.json, env_files=(*root.env_files, *(env_files or ()))
    )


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
    """A command that rejects different values for a single-valued option in `_SELECTOR_OPTIONS`.

    Typer would silently keep the last value, so ``osp cancel -w a -w b`` would leave the runs of ``a`` running.
    """

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Check for repeated options, and then parse the command line as usual."""
        options = (parameter for parameter in self.params if isinstance(parameter, TyperOption))
        single_valued = [option for option in options if option.opts[0] in _SELECTOR_OPTIONS and not option.multiple]
        # Parse once with a throwaway parser that collects every value. Typer sets `resilient_parsing` during shell
        # completion, when no error may be raised.
        if single_valued and not ctx.resilient_parsing:
            parser = self.make_parser(ctx)
            for option in single_valued:
                parser.add_option(obj=option, opts=option.opts, dest=option.name, action="append")
            values_by_option, _, _ = parser.parse_args(list(args))
            for option in single_valued:
                if len(set(values_by_option.get(option.name or "", ()))) > 1:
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
    code: int | None = ExitCode.ENGINE  # the exit code if the command raises
    try:
        code = await work
        return code
    finally:
        if process_exit.has_abandoned_steps:
            process_exit.set_deadline(CLEANUP_S, code or 0)
            flush_output()


def command[F: Callable[..., Any]](
    name: str, within: typer.Typer = app, *, kind: type[TyperCommand] | None = None, price: str = ""
) -> Callable[[F], F]:
    """Return a decorator that registers a sync or async function as a command. Its first parameter is the `Session`.

    Args:
        name: the name of the command.
        within: the `group` that the command belongs to; by default `osp` itself.
        kind: a Typer command class to use instead of `_Command`.
        price: a sentence about the command's consequences, such as which steps execute again. It ends the help text.
    """

    def decorate(function: F) -> F:
        # Build the signature that Typer sees: its context in place of the session, the filter options in place of a
        # `RunFilter`, and then the shared options. Making all keyword-only allows any order of defaults.
        declared = list(inspect.signature(function).parameters.values())[1:]
        filter_options = inspect.signature(_filter_from_options).parameters
        filter_name = next((parameter.name for parameter in declared if parameter.annotation is RunFilter), None)
        parameters = [inspect.Parameter("context", inspect.Parameter.KEYWORD_ONLY, annotation=typer.Context)]
        for parameter in declared:
            parameters += filter_options.values() if parameter.name == filter_name else [parameter]
        parameters += _SHARED_PARAMETERS
        signature = inspect.Signature(
            [parameter.replace(kind=inspect.Parameter.KEYWORD_ONLY) for parameter in parameters]
        )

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
        invoke.__annotations__ = {name: parameter.annotation for name, parameter in signature.parameters.items()}
        # Otherwise introspection could follow `__wrapped__` back to the original function's parameters.
        del invoke.__wrapped__
        if price:
            invoke.__doc__ = f"{inspect.getdoc(function)}\n\n{price.capitalize()}."
        within.command(name, cls=kind or _Command)(invoke)
        return function

    return decorate
