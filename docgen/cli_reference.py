"""The command reference of `docs/cli.md`, made from the commands themselves."""

from typing import Any

from typer.main import get_command

from osprotocol.cli import app
from osprotocol.cli.environment import options_by_variable
from osprotocol.cli.exits import ExitCode
from osprotocol.cli.overview import COMMANDS_BY_HEADING

_BAR = "\\|"
_SHARED = ("--db", "--env-file", "--json", "--help")


def reference() -> str:
    """Exit codes and all commands as Markdown."""
    lines = ["## Exit codes", "", "| Code | Meaning |", "|---|---|"]
    lines += [f"| {code.value} | {code.meaning} |" for code in ExitCode]
    lines += ["", "## Commands", "", "| Group | Commands |", "|---|---|"]
    for heading, names in COMMANDS_BY_HEADING.items():
        lines.append(f"| {heading} | {', '.join(f'`{name}`' for name in names)} |")
    lines += ["", "Every command also takes `--db PATH`, `--env-file FILE`, `--json` and `--help`.", ""]
    root: Any = get_command(app.load())
    for names in COMMANDS_BY_HEADING.values():
        for name in names:
            lines += _command(root.commands[name])
    return "\n".join(lines)


def variables() -> str:
    """The options of `osp serve` and `osp worker` with their variables, as a Markdown table."""
    root: Any = get_command(app.load())
    found = {name: options_by_variable(root.commands[name]) for name in ("serve", "worker")}
    lines = ["| Variable | Option | Of | Meaning |", "|---|---|---|---|"]
    for variable, option in (found["serve"] | found["worker"]).items():
        commands = ", ".join(name for name, options in found.items() if variable in options)
        lines.append(f"| `{variable}` | `{option.opts[0]}` | {commands} | {option.help}{_default(option)} |")
    return "\n".join(lines) + "\n"


def _command(command: Any, group: str = "") -> list[str]:
    if hasattr(command, "commands"):
        within = [_command(one, f"{group}{command.name} ") for one in command.commands.values()]
        return [line for lines in within for line in lines]
    arguments = [one for one in command.params if one.param_type_name == "argument"]
    options = [one for one in command.params if one.param_type_name == "option" and one.opts[0] not in _SHARED]
    words = " ".join(["osp", group + command.name, *(one.metavar or one.name.upper() for one in arguments)])
    lines = [f"### `{words}{' [OPTIONS]' if options else ''}`", "", command.help.strip(), ""]
    rows = [(one.metavar, one.help) for one in arguments]
    rows += [(_names(one), one.help + _default(one)) for one in options]
    if rows:
        lines += ["| | |", "|---|---|"]
        lines += [f"| `{name.replace('|', _BAR)}` | {text} |" for name, text in rows]
        lines.append("")
    return lines


def _names(option: Any) -> str:
    names = ", ".join([*reversed(option.opts), *option.secondary_opts])
    return names if option.is_flag else f"{names} {option.metavar or 'NUMBER'}"


def _default(option: Any) -> str:
    value = option.default
    return f" Default: {value}." if value != "" and isinstance(value, str | int) and not isinstance(value, bool) else ""
