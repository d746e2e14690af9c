"""The table of all commands, and the layout of ``osp --help``.

Add each new top-level command to `COMMANDS_BY_HEADING`. Besides ordering the help, that table lets `app.py` import only
the modules of the command that is being run, which keeps startup fast.
"""

from typing import Any, Final

from typer.core import TyperGroup

COMMANDS_BY_HEADING: Final[dict[str, dict[str, tuple[str, ...]]]] = {
    "Start and inspect runs": {
        "run": ("run",), "list": ("runs",), "failures": ("failures",), "show": ("runs",), "logs": ("runs",),
        "events": ("runs",), "watch": ("watch",),
    },
    "Control runs": {
        "pause": ("control",), "resume": ("control",), "cancel": ("control",), "retry": ("control",),
        "fork": ("control",), "send": ("messages",), "delete": ("control",),
    },
    "Answer requests": {
        "inbox": ("requests",), "download": ("download",), "approve": ("requests",), "reject": ("requests",),
        "respond": ("requests",), "delegate": ("requests",), "reassign": ("reassign",), "away": ("accounts",),
        "reach": ("reach",),
    },
    "Workers and servers": {
        "worker": ("workers",), "serve": ("serve",), "mcp": ("mcp",), "workers": ("workers",), "evict": ("workers",),
    },
    "Workflows and queues": {
        "workflows": ("workers",), "workflow": ("pauses",), "queues": ("queues",), "queue": ("pauses",),
        "check": ("check",),
    },
    "Schedules and webhooks": {"schedule": ("schedules",), "receiver": ("receivers",), "webhook": ("webhooks",)},
    "Users and access": {"user": ("accounts",), "token": ("accounts",), "audit": ("accounts", "audit_export")},
    "Maintain the database": {
        "doctor": ("maintenance",), "backup": ("maintenance",), "prune": ("maintenance",), "move": ("maintenance",),
        "migrate": ("maintenance",),
    },
}  # fmt: skip
"""Help heading -> command name -> the modules of `cli.commands` whose import registers the command, in help order."""

EXAMPLES: Final = (
    ("osp run flow.py:publish Tokyo", "Run the workflow publish of flow.py."),
    ("osp list --status failed", "List the runs that failed."),
    ("osp worker flow.py", "Execute the runs that others start."),
)


class Overview(TyperGroup):
    """The top-level command `osp`, whose help shows examples, then the commands in groups, then the options.

    Typer calls `format_options` after it has written the usage line and the description.
    """

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the part of the help that follows the description."""
        with formatter.section("Examples"):
            formatter.write_dl(EXAMPLES)
        self.format_commands(ctx, formatter)
        with formatter.section("Options"):
            records = (option.get_help_record(ctx) for option in self.get_params(ctx))
            formatter.write_dl([record for record in records if record is not None])
        formatter.write_paragraph()
        formatter.write_text("For the options of a command, use 'osp COMMAND --help'.")

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """Write a section for each group of commands. The summaries of all groups start in the same column."""
        name_width = max(map(len, self.commands))
        summary_width = formatter.width - name_width - 6  # Typer also reserves 6 columns for spacing.
        for heading, names in COMMANDS_BY_HEADING.items():
            rows = [(name.ljust(name_width), self.commands[name].get_short_help_str(summary_width)) for name in names]
            with formatter.section(heading):
                formatter.write_dl(rows)
